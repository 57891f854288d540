"""Makes the calls of `sharing.py` concurrently with the Python client, in threads or in tasks."""

import asyncio
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed

from stint import AsyncClient, Client, errors
from stint._client import run


async def outcome_of(client: AsyncClient, words: list[str], timeout: float | None) -> str:
    kind, subject, key, text, *_ = words
    try:
        if kind == "enqueue":
            submitted = await client.enqueue(subject, {"text": text}, idempotency_key=key)
            return f"{submitted.id} {'existing' if submitted.existing else 'new'}"
        if kind == "call":
            job = await client.submit_and_wait(subject, {"text": text}, idempotency_key=key, timeout=timeout)
        else:
            job = await client.wait(subject)
        return f"{job.status} {job.result}"
    except errors.Refused as error:
        return f"{error.code} {error}"
    except errors.OutcomeUnknown as error:
        return f"unknown {error.idempotency_key}"
    except errors.Unreachable:
        return "unreachable"
    except errors.StillWaiting:
        return "canceled"


def in_threads(client: Client, calls: list[str]) -> Iterator[str]:
    started = threading.Semaphore(0)

    def call(index: int, words: list[str]) -> str:
        started.release()
        time.sleep(int(words[4]) / 1000)
        return f"{index} {run(outcome_of(client._inner, words, int(words[5]) / 1000 or None))}"

    with ThreadPoolExecutor(len(calls)) as pool:
        futures = [pool.submit(call, index, each.split(",")) for index, each in enumerate(calls)]
        for _ in calls:
            started.acquire()
        yield "started"
        yield from (future.result() for future in as_completed(futures))


async def in_tasks(timeout: int, calls: list[str]) -> None:
    async def call(index: int, words: list[str]) -> None:
        await asyncio.sleep(int(words[4]) / 1000)
        try:
            outcome = await asyncio.wait_for(outcome_of(client, words, None), int(words[5]) / 1000 or None)
        except TimeoutError:
            outcome = "canceled"
        print("-", index, outcome, flush=True)

    async with AsyncClient(timeout=timeout) as client:
        print("- started", flush=True)
        await asyncio.gather(*(call(index, each.split(",")) for index, each in enumerate(calls)))
