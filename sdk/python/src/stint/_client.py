"""The two clients. The blocking one runs the async client's coroutines on a transport that never suspends."""

import functools
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Sequence
from typing import Concatenate, ParamSpec, Self, TypeVar, Unpack, cast

from ._crons import Crons, Declarations
from ._jobs import Jobs
from ._runs import Runs
from ._settings import Options
from ._waits import Waits
from ._watch import Watch

P = ParamSpec("P")
T = TypeVar("T")


class AsyncClient(Jobs, Waits, Runs, Crons, Declarations, Watch):
    """A client for the tasks of one event loop. By default it uses the same cluster as the command line."""

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class BlockingCore(AsyncClient):
    _is_blocking = True


def run(work: Awaitable[T]) -> T:
    try:
        next(work.__await__())
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("the blocking client awaited something other than its transport")


def iterate(items: AsyncGenerator[T, None]) -> Generator[T, None, None]:
    try:
        while True:
            yield run(anext(items))
    except StopAsyncIteration:
        return
    finally:
        run(items.aclose())


def blocking(method: Callable[Concatenate[AsyncClient, P], Awaitable[T]]) -> Callable[Concatenate["Client", P], T]:
    @functools.wraps(method)
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self._inner, *args, **kwargs))

    return call


def iterating(
    method: Callable[Concatenate[AsyncClient, P], AsyncGenerator[T, None]],
) -> Callable[Concatenate["Client", P], Generator[T, None, None]]:
    @functools.wraps(method)
    def call(self: "Client", /, *args: P.args, **kwargs: P.kwargs) -> Generator[T, None, None]:
        yield from iterate(method(self._inner, *args, **kwargs))

    return call


class Client:
    """A blocking, thread-safe client. By default it uses the same cluster as the command line."""

    def __init__(self, address: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        self._inner = BlockingCore(address, **options)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    close = blocking(AsyncClient.close)
    call = blocking(AsyncClient.call)
    pages = iterating(AsyncClient.pages)
    stream = iterating(AsyncClient.stream)

    submit = blocking(AsyncClient.submit)
    enqueue = blocking(AsyncClient.enqueue)
    submit_all = blocking(AsyncClient.submit_all)
    submit_and_wait = blocking(AsyncClient.submit_and_wait)
    job = blocking(AsyncClient.job)
    jobs = iterating(AsyncClient.jobs)
    cancel = blocking(AsyncClient.cancel)
    delete = blocking(AsyncClient.delete)
    retry = blocking(AsyncClient.retry)
    dismiss = blocking(AsyncClient.dismiss)
    failures = blocking(AsyncClient.failures)
    wait = blocking(AsyncClient.wait)
    wait_all = iterating(AsyncClient.wait_all)
    result = blocking(AsyncClient.result)
    logs = iterating(AsyncClient.logs)
    watch = iterating(AsyncClient.watch)

    workflow_run = blocking(AsyncClient.workflow_run)
    workflow_runs = iterating(AsyncClient.workflow_runs)
    resume = blocking(AsyncClient.resume)
    approve = blocking(AsyncClient.approve)
    reject = blocking(AsyncClient.reject)

    put_cron = blocking(AsyncClient.put_cron)
    cron = blocking(AsyncClient.cron)
    crons = iterating(AsyncClient.crons)
    pause_cron = blocking(AsyncClient.pause_cron)
    resume_cron = blocking(AsyncClient.resume_cron)
    run_cron = blocking(AsyncClient.run_cron)
    backfill = blocking(AsyncClient.backfill)
    cancel_backfill = blocking(AsyncClient.cancel_backfill)
    delete_cron = blocking(AsyncClient.delete_cron)
    apply = blocking(AsyncClient.apply)
    export = blocking(AsyncClient.export)
