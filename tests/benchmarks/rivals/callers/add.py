"""A stint application. As a program, it is its caller, and runs the commands of `speed.py`."""

import asyncio
import statistics
import sys
import time
from collections.abc import Iterator

import stint

BATCH = 1000


@stint.job(name="add")
async def add(a: int, pad: str, ms: int) -> int:
    if ms:
        await asyncio.sleep(ms / 1000)
    return a + 1


async def run(jobs: int, callers: int, size: int, ms: int) -> None:
    async def call_in_turn(remaining: Iterator[int]) -> None:
        for a in remaining:
            called = time.perf_counter()
            assert await add.submit_and_wait_async(a, pad, ms) == a + 1
            times.append(time.perf_counter() - called)

    pad, times, started = "x" * size, [0.0], time.perf_counter()
    if callers:
        await asyncio.gather(*map(call_in_turn, [iter(range(jobs))] * callers))
    else:
        handles = []
        for at in range(0, jobs, BATCH):
            handles += await add.submit_all_async({"a": a, "pad": pad, "ms": ms} for a in range(jobs)[at : at + BATCH])
        assert await stint.gather_async(handles) == list(range(1, jobs + 1))
    print(time.perf_counter() - started, statistics.median(times) * 1000, flush=True)


if __name__ == "__main__":
    with asyncio.Runner() as runner:
        for line in sys.stdin:
            runner.run(run(*map(int, line.split())))
