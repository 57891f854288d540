"""Times calls that add 1 to a number, and checks their results."""

import statistics
import time
from collections.abc import Callable


def latency_ms(call: Callable[[int], int], count: int) -> float:
    times = []
    for number in range(count):
        started = time.perf_counter()
        result = call(number)
        times.append(time.perf_counter() - started)
        assert result == number + 1, (number, result)
    return statistics.median(times) * 1000


def call_rate(call_many: Callable[[int], list[int]], count: int) -> float:
    started = time.perf_counter()
    results = call_many(count)
    seconds = time.perf_counter() - started
    assert results == list(range(1, count + 1))
    return count / seconds
