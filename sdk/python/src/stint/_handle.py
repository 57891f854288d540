"""Handles for the submitted jobs of a function, and collecting the results of many."""

from collections.abc import AsyncGenerator, Generator, Iterable, Mapping
from contextlib import aclosing
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar, overload

from . import _values as values
from . import errors, v0
from ._client import AsyncClient, iterate, run
from ._waits import Deadline

if TYPE_CHECKING:
    from ._submitter import Submitter

R = TypeVar("R")


@dataclass(frozen=True)
class AsyncHandle(Generic[R]):
    id: str
    _client: AsyncClient = field(repr=False)
    _action: "Submitter[..., R]" = field(repr=False, compare=False)
    existing: bool = field(default=False, repr=False, compare=False)
    """Whether the submission created nothing, because this unfinished job has its unique key."""
    # Holds the job once it has succeeded. A failure is not cached, because a manual retry can still follow it.
    _succeeded: list[v0.Job] = field(default_factory=list, repr=False, compare=False)

    async def result(self, timeout: float | None = None) -> R:
        """Waits for the job and its retries, and returns the function's result. Raises `JobFailed`, `StillWaiting`."""
        if self._succeeded:
            return await self._result_of(self._succeeded[0])
        return await self._result_of(await self._client.wait(self.id, timeout=timeout))

    async def job(self) -> v0.Job:
        """Returns the current state of the job, or of its latest retry."""
        return await self._client.job(self.id, follow_retries=True)

    async def status(self) -> str:
        """Returns the status of the job or its latest retry, such as "waiting", "running", "done" or "error"."""
        return (await self.job()).status

    async def progress(self) -> v0.Progress | None:
        """Returns the last report of `stint.progress` in the latest attempt, if any."""
        job = await self.job()
        return job.progress if job.HasField("progress") else None

    async def cancel(self) -> None:
        """Cancels the job or its current retry. Raises `Conflict` if all of them have finished."""
        await self._client.cancel(self.id)

    async def update(
        self,
        arguments: Mapping[str, object] | None = None,
        *,
        delay: values.Delay | None = None,
        scheduled_at: datetime | None = None,
    ) -> None:
        """Replaces all arguments of a waiting job, or its time. Raises `Conflict` if it is running or has finished."""
        if arguments is None and delay is None and scheduled_at is None:
            raise TypeError("update() needs arguments, delay or scheduled_at")
        parameters = None if arguments is None else self._action._encode_mapping(arguments)
        request = v0.RetryJobRequest(
            id=self.id,
            update=True,
            parameters=values.parameters(parameters),
            encodings=values.encodings(parameters),
            delay=None if delay is None else values.delay(delay),
            scheduled_at=values.timestamp(scheduled_at),
        )
        if parameters is not None:
            job = await self.job()
            if job.action != self._action.name:
                raise TypeError(f"job {self.id} belongs to the action {job.action}, not to {self._action.name}")
            request.without.extend(job.parameters.entries.keys() - parameters.keys())
        await self._client._update(request)

    async def _result_of(self, job: v0.Job) -> R:
        value: R = self._action._decode(await self._client._result_of(job), job.result_encoding)
        return value


class Handle(Generic[R]):
    def __init__(self, inner: AsyncHandle[R]) -> None:
        self.id, self._inner = inner.id, inner
        self.existing = inner.existing
        """Whether the submission created nothing, because this unfinished job has its unique key."""

    def __repr__(self) -> str:
        return f"Handle(id={self.id!r})"

    def result(self, timeout: float | None = None) -> R:
        """Waits for the job and its retries, and returns the function's result. Raises `JobFailed`, `StillWaiting`."""
        return run(self._inner.result(timeout))

    def job(self) -> v0.Job:
        """Returns the current state of the job, or of its latest retry."""
        return run(self._inner.job())

    def status(self) -> str:
        """Returns the status of the job or its latest retry, such as "waiting", "running", "done" or "error"."""
        return run(self._inner.status())

    def progress(self) -> v0.Progress | None:
        """Returns the last report of `stint.progress` in the latest attempt, if any."""
        return run(self._inner.progress())

    def cancel(self) -> None:
        """Cancels the job or its current retry. Raises `Conflict` if all of them have finished."""
        run(self._inner.cancel())

    def update(
        self,
        arguments: Mapping[str, object] | None = None,
        *,
        delay: values.Delay | None = None,
        scheduled_at: datetime | None = None,
    ) -> None:
        """Replaces all arguments of a waiting job, or its time. Raises `Conflict` if it is running or has finished."""
        run(self._inner.update(arguments, delay=delay, scheduled_at=scheduled_at))


@overload
def gather(
    handles: Iterable[Handle[R]], *, timeout: float | None = None, return_exceptions: Literal[False] = False
) -> list[R]: ...
@overload
def gather(
    handles: Iterable[Handle[R]], *, timeout: float | None = None, return_exceptions: bool
) -> list[R | errors.Error]: ...
def gather(handles: Iterable[Handle[R]], *, timeout: float | None = None, return_exceptions: bool = False) -> Any:
    """Returns the results in the order of the handles. The first failure raises, unless `return_exceptions` is set."""
    inner = [handle._inner for handle in checked(handles, Handle)]
    return run(gather_async(inner, timeout=timeout, return_exceptions=return_exceptions))


@overload
async def gather_async(
    handles: Iterable[AsyncHandle[R]], *, timeout: float | None = None, return_exceptions: Literal[False] = False
) -> list[R]: ...
@overload
async def gather_async(
    handles: Iterable[AsyncHandle[R]], *, timeout: float | None = None, return_exceptions: bool
) -> list[R | errors.Error]: ...
async def gather_async(
    handles: Iterable[AsyncHandle[R]], *, timeout: float | None = None, return_exceptions: bool = False
) -> Any:
    """Like `gather`, for the handles of `submit_async`."""
    handles = checked(handles, AsyncHandle)
    results: list[object] = [None] * len(handles)
    async with aclosing(finished(handles, timeout)) as outcomes:
        async for index, job in outcomes:
            try:
                # For a missing job, `result` raises the cluster's error.
                results[index] = await (handles[index].result() if job is None else handles[index]._result_of(job))
            except (errors.JobFailed, errors.NotFound, errors.ResultElsewhere) as error:
                if not return_exceptions:
                    raise
                results[index] = error
    return results


def as_completed(handles: Iterable[Handle[R]], *, timeout: float | None = None) -> Generator[Handle[R], None, None]:
    """Yields each handle as soon as its job and all retries have finished, so that `result` does not wait."""
    handles = checked(handles, Handle)
    return (handles[index] for index, _ in iterate(finished([handle._inner for handle in handles], timeout)))


async def as_completed_async(
    handles: Iterable[AsyncHandle[R]], *, timeout: float | None = None
) -> AsyncGenerator[AsyncHandle[R], None]:
    """Like `as_completed`, for the handles of `submit_async`."""
    handles = checked(handles, AsyncHandle)
    async with aclosing(finished(handles, timeout)) as outcomes:
        async for index, _ in outcomes:
            yield handles[index]


async def finished(
    handles: list[AsyncHandle[R]], timeout: float | None
) -> AsyncGenerator[tuple[int, v0.Job | None], None]:
    """Yields the index and the last job of each handle, with one stream for each client in turn."""
    indexes: dict[AsyncClient, dict[str, list[int]]] = {}
    for index, handle in enumerate(handles):
        indexes.setdefault(handle._client, {}).setdefault(handle.id, []).append(index)
    deadline = Deadline(timeout)
    for client, by_id in indexes.items():
        async with aclosing(client._outcomes(by_id, deadline, follow_retries=True)) as outcomes:
            async for id, job in outcomes:
                for index in by_id[id]:
                    if job is not None and job.status == "done":
                        handles[index]._succeeded[:] = [job]
                    yield index, job


def checked(handles: Iterable[R], kind: type) -> list[R]:
    handles = list(handles)
    for handle in handles:
        if not isinstance(handle, kind):
            raise TypeError(
                f"expected a {kind.__name__}, got {handle!r:.60}: handles from the methods that end in _async "
                "need the functions that end in _async, and the others need the plain ones"
            )
    return handles
