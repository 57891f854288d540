"""Runs the commands of `speed.py` with Celery, for one caller and jobs that only add."""

import statistics
import sys
import time

from celery import group

from celery_tasks import add

for line in sys.stdin:
    jobs, callers, *_ = map(int, line.split())
    times, started = [0.0], time.perf_counter()
    if not callers:
        assert list(group([add.s(a, 1) for a in range(jobs)]).apply_async().get()) == list(range(1, jobs + 1))
    for a in range(jobs * callers):
        called = time.perf_counter()
        assert add.delay(a, 1).get() == a + 1
        times.append(time.perf_counter() - called)
    print(time.perf_counter() - started, statistics.median(times) * 1000, flush=True)
