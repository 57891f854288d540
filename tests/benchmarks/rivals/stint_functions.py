"""The function that stint runs in compare-calls."""

import stint


@stint.job(reuse=1_000_000, max_running=4)
def add(a: int, b: int) -> int:
    return a + b
