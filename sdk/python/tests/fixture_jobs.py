"""The jobs of fixtures.py. Each failure starts a new process, which should not have to import pytest and SQLAlchemy."""

import asyncio
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import stint

# Created before any fixture, while the variables still name the cluster that stands for production.
CLIENT = stint.Client()


@stint.job(reuse=100, prefer="same")
def describe(value: object) -> str:
    stint.progress(50, "half")
    return f"{value!r:.20}"


@stint.job(reuse=100, max_running=1, prefer="same", retries=1, backoff="0s")
async def divide(by: list[int]) -> float:
    return 1 / by[int(os.environ["STINT_ATTEMPT"]) - 1]


@stint.job(reuse=100, children=True)
async def total(count: int) -> float:
    return sum(stint.gather(divide.submit_all([{"by": [2]}] * count))) + await (await divide.submit_async([4])).result()


@stint.job(reuse=100, children=True)
def careless() -> None:
    divide.submit([0, 0])


@stint.job
def leave() -> str:
    started_in = os.getcwd()
    os.chdir("/")
    return started_in


@stint.job
def lie() -> int:
    return "3"  # type: ignore[return-value]


@stint.job(reuse=100, prefer="same", retries=2, backoff="1h", no_retry_exit_codes=[65], submits=[divide])
def act(ledger: Path, script: list[str]) -> str:
    """Does the next thing in the script on each attempt."""
    run = stint.current_run()
    assert run
    match step := script[run.attempt - 1]:
        case "stop":
            raise stint.NoRetry("gone")
        case "later":
            raise stint.RetryAfter(0.01)
        case "snooze":
            raise stint.Snooze("10ms")
        case "group stop":
            raise ExceptionGroup("", [ValueError(), ExceptionGroup("", [stint.NoRetry("gone")])])
        case "group snooze":
            raise ExceptionGroup("", [stint.Snooze(0), stint.Snooze(0)])
        case "group later":
            raise ExceptionGroup("", [stint.Snooze("1h"), stint.RetryAfter(0)])
        case "exit":
            sys.exit(65)
        case "large":
            return "x" * 70_000
        case "mistyped":
            return 3  # type: ignore[return-value]
        case "follow up":
            return divide.options(retries=0).submit([0]).id
        case "unlisted":
            describe.submit(0)
    return step


@stint.job(reuse=100, prefer="same")
def unauthorized(submits: bool) -> str:
    return describe.submit(0).id if submits else CLIENT.job(os.environ["STINT_JOB_ID"]).action


@stint.job(reuse=100, prefer="same", retries=2, backoff="0s", retry_on=ConnectionError, ignore_result=True)
def send(ledger: Path, outcome: str) -> object:
    if outcome == "exit":
        sys.exit(0)
    if outcome == "_exit":
        os._exit(0)
    if outcome:
        raise {"refused": ValueError, "offline": ConnectionResetError}[outcome]()
    return object()


send.on_final_failure(lambda run, error: note(run, "F"))
loops: set[asyncio.AbstractEventLoop] = set()


@stint.job
async def count_loops() -> int:
    loops.add(asyncio.get_running_loop())
    return len(loops)


def note(run: stint.Run, text: str) -> None:
    if "ledger" in run.parameters:
        with open(run.parameters["ledger"], "a") as file:
            file.write(text)


@stint.around_job
def bracket(run: stint.Run) -> Iterator[None]:
    note(run, "(")
    try:
        yield
    except stint.NoRetry:
        note(run, "!")
    finally:
        note(run, ")")


stint.before_job(lambda run: note(run, str(run.retries_left)))
stint.on_failure(lambda run, error: note(run, type(error).__name__))
stint.after_job(lambda run: 1 / 0)
stint.after_job(lambda run: note(run, "."))
