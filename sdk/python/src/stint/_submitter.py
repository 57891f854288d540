"""Submits the calls of a function or a workflow, and returns their handles."""

import asyncio
import functools
import os
import sys
import uuid
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Generic, ParamSpec, Self, TypeVar, Unpack

from . import _eager, _sqlalchemy, errors, v0
from . import _limits as limits
from ._client import AsyncClient, BlockingCore, Client, run
from ._crons import CronOptions
from ._frameworks import trace_context
from ._handle import AsyncHandle, Handle
from ._refusals import check_submission
from ._submission import Submission, submission

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")


class Submitter(ABC, Generic[P, R]):
    def __init__(self, name: str) -> None:
        self.name = name
        self._client: Client | AsyncClient | None = None
        self._session: Any = None
        self._options: Submission = {}

    @abstractmethod
    def encode(self, /, *args: P.args, **kwargs: P.kwargs) -> dict[str, str]:
        """Returns the parameters for these arguments, with their encodings. A client's methods take them."""

    @abstractmethod
    def _has_large_values(self) -> bool: ...

    @abstractmethod
    def _decode(self, result: bytes, encoding: str) -> Any: ...

    @abstractmethod
    def _eager_client(self, *, is_blocking: bool) -> AsyncClient: ...

    @abstractmethod
    def _is_being_deployed(self) -> bool:
        """Returns whether this process runs the jobs of an application that has the action."""

    def options(
        self, client: Client | AsyncClient | None = None, *, session: object = None, **options: Unpack[Submission]
    ) -> Self:
        """Returns a copy that submits with this client and these options. `session` is for `submit_on_commit`."""
        other = object.__new__(type(self))
        vars(other).update(vars(self))
        other._client, other._options = client or self._client, self._options | options
        other._session = self._session if session is None else session
        return other

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R]:
        """Submits a job with these arguments."""
        return Handle(run(self._submit(self._blocking_client(), self.encode(*args, **kwargs), self._now())))

    async def submit_async(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncHandle[R]:
        return await self._submit(self._async_client(), self.encode(*args, **kwargs), self._now())

    def submit_and_wait(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Like `submit(...).result()`, but a short job takes one request."""
        return run(self._submit_and_wait(self._blocking_client(), self.encode(*args, **kwargs)))

    async def submit_and_wait_async(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return await self._submit_and_wait(self._async_client(), self.encode(*args, **kwargs))

    def submit_on_commit(self, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Submits a job when the SQLAlchemy `session` of `options` commits, or else Django's default database."""
        # Validate now, while an error can still roll the transaction back.
        parameters = self.encode(*args, **kwargs)
        options = Submission(trace=trace) | self._options if (trace := trace_context()) else self._options
        check_submission(submission(self.name, parameters, options), is_large=self._has_large_values())
        if _sqlalchemy.is_async(self._session):
            _sqlalchemy.on_async_commit(self._session, lambda: self._submit(self._async_client(), parameters, options))
            return
        client = self._blocking_client()
        if self._session is not None:
            _sqlalchemy.on_commit(self._session, lambda: run(self._submit(client, parameters, options)))
            return
        from .django import _transactions

        _transactions.on_commit(lambda: run(self._submit(client, parameters, options)))

    def submit_all(self, calls: Iterable[Mapping[str, object]]) -> list[Handle[R]]:
        """Atomically submits one job for each mapping of arguments, up to 10,000."""
        return [Handle(each) for each in run(self._submit_all(self._blocking_client(), calls))]

    async def submit_all_async(self, calls: Iterable[Mapping[str, object]]) -> list[AsyncHandle[R]]:
        return await self._submit_all(self._async_client(), calls)

    def schedule(
        self, arguments: Mapping[str, object] | None = None, *, schedule: str, **options: Unpack[CronOptions]
    ) -> v0.Cron:
        """Creates or replaces the schedule with this `name`, whose jobs get these arguments."""
        return run(self._schedule(self._blocking_client(), arguments, schedule, options))

    async def schedule_async(
        self, arguments: Mapping[str, object] | None = None, *, schedule: str, **options: Unpack[CronOptions]
    ) -> v0.Cron:
        return await self._schedule(self._async_client(), arguments, schedule, options)

    def handle(self, id: str) -> Handle[R]:
        """Returns a handle for an existing job of this action."""
        return Handle(AsyncHandle(id, self._blocking_client(), self))

    def handle_async(self, id: str) -> AsyncHandle[R]:
        return AsyncHandle(id, self._async_client(), self)

    def _now(self) -> Submission:
        """Returns the options of a submission that does not wait for a commit."""
        if self._session is not None:
            raise TypeError("session= applies only to submit_on_commit")
        return self._options

    async def _once_deployed(
        self, client: AsyncClient, options: Submission, send: Callable[[Submission], Awaitable[T]]
    ) -> T:
        """Lets a job wait if its worker has the code of this action before the cluster has its declaration."""
        if not self._is_being_deployed():
            return await send(options)
        # All tries share a key, because a copy of a refused call may have been applied.
        options = {**options, "idempotency_key": options.get("idempotency_key") or str(uuid.uuid4())}
        for tries in range(int(limits.DEPLOYMENT_TIMEOUT / limits.DEPLOYMENT_POLL_INTERVAL)):
            try:
                return await send(options)
            except errors.Refused as refusal:
                if not is_undeclared(refusal):
                    raise
                if not tries:
                    print(f"stint: waiting for `deploy` to declare {self.name}: {refusal}", file=sys.stderr)
            await client._transport.sleep(limits.DEPLOYMENT_POLL_INTERVAL)
        return await send(options)

    async def _submit(self, client: AsyncClient, parameters: dict[str, str], options: Submission) -> AsyncHandle[R]:
        job = await self._once_deployed(client, options, lambda it: client.enqueue(self.name, parameters, **it))
        return AsyncHandle(job.id, client, self, job.existing)

    def _encode_mapping(self, arguments: Any) -> dict[str, str]:
        encode: Callable[..., dict[str, str]] = self.encode
        return encode(**arguments)

    async def _schedule(
        self, client: AsyncClient, arguments: Mapping[str, object] | None, schedule: str, options: CronOptions
    ) -> v0.Cron:
        # `put_cron` refuses the options that only a submission has.
        all_options: Any = {**self._now(), **options}
        return await client.put_cron(self.name, schedule, self._encode_mapping(arguments or {}), **all_options)

    async def _submit_all(self, client: AsyncClient, calls: Iterable[Mapping[str, object]]) -> list[AsyncHandle[R]]:
        parameters = [self._encode_mapping(call) for call in calls]
        ids = await self._once_deployed(client, self._now(), lambda it: client.submit_all(self.name, parameters, **it))
        return [AsyncHandle(id, client, self) for id in ids]

    async def _submit_and_wait(self, client: AsyncClient, parameters: dict[str, str]) -> R:
        job: v0.Job = await self._once_deployed(
            client, self._now(), lambda it: client.submit_and_wait(self.name, parameters, **it)
        )
        handle: AsyncHandle[R] = AsyncHandle(job.id, client, self)
        return await handle._result_of(job)

    def _blocking_client(self) -> AsyncClient:
        if isinstance(self._client, AsyncClient):
            raise TypeError("with an AsyncClient, use the methods that end in _async")
        if _eager.active:
            return self._eager_client(is_blocking=True)
        return self._client._inner if self._client else shared_client(None, cache_key())

    def _async_client(self) -> AsyncClient:
        if isinstance(self._client, Client):
            raise TypeError("the methods that end in _async require an AsyncClient")
        if _eager.active:
            return self._eager_client(is_blocking=False)
        return self._client or shared_client(asyncio.get_running_loop(), cache_key())


def is_undeclared(refusal: errors.Refused) -> bool:
    """Returns whether a submission may have been refused because its action does not exist."""
    return refusal.code in ("NOT_AUTHORIZED", "NO_SUCH_ACTION")


@functools.lru_cache(limits.SHARED_CLIENTS_MAX)
def shared_client(loop: asyncio.AbstractEventLoop | None, _key: object) -> AsyncClient:
    return AsyncClient() if loop else BlockingCore()


def cache_key() -> tuple[object, ...]:
    """Returns the cache key of a shared client. A fork, or the next job's token in a reused process, changes it."""
    return (os.getpid(), *map(os.environ.get, ("STINT_ADDRESS", "STINT_TOKEN", "STINT_CA", "STINT_CONTEXT")))
