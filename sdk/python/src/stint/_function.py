"""The `@stint.job` decorator, and the submission of decorated functions."""

import asyncio
import functools
import inspect
import os
import re
import sys
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from typing import Any, Generic, ParamSpec, Protocol, Self, SupportsIndex, TypeVar, Unpack, overload

from . import _eager, errors
from . import _limits as limits
from ._client import AsyncClient, BlockingCore, Client, run
from ._frameworks import trace_context
from ._handle import AsyncHandle, Handle
from ._project import DJANGO_QUEUES, Project, current_project, project_of
from ._refusals import check_submission
from ._signature import Signature
from ._submission import Submission, submission

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")
# The return type of a direct call: the result, or a coroutine that produces it.
C = TypeVar("C")

# Action keys that are derived from the function.
DERIVED = {"command", "shell", "interpreter", "parameters", "only_declared"}


class Function(Generic[P, R, C]):
    """A function that is also an action. Calling it runs it locally, and submitting it runs it on a worker."""

    def __init__(
        self, function: Callable[P, C], name: str, keys: Mapping[str, object], is_exact: bool | None = None
    ) -> None:
        if not inspect.isfunction(function) or not function.__qualname__.isidentifier():
            raise TypeError(f"{function!r} cannot be a job: only functions at the top of a module are supported")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__}() is a generator, but a job must return a single result")
        if derived := keys.keys() & DERIVED:
            raise TypeError(f"{function.__name__}(): `{min(derived)}` is derived from the function; remove it")
        functools.update_wrapper(self, function)
        self.function: Callable[P, C] = function
        self.name, self.keys = name or function.__name__, keys
        self._is_exact = is_exact
        self._client: Client | AsyncClient | None = None
        self._options: Submission = {}
        # For Django: whether each parameter that names a task's argument is required, and the limit of a queue.
        self._markers: Mapping[str, bool] = {}
        self._shared_limit: Mapping[str, object] = {}

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> C:
        return self.function(*args, **kwargs)

    def __reduce_ex__(self, protocol: SupportsIndex) -> str | tuple[Any, ...]:
        """Pickles by name like a plain function, whose place in the module this object has taken."""
        name = self.function.__qualname__
        is_in_module = getattr(sys.modules.get(self.function.__module__), name, None) is self
        return name if is_in_module else super().__reduce_ex__(protocol)

    @functools.cached_property
    def signature(self) -> Signature:
        """The signature, read lazily because annotations may name classes that are defined after the function."""
        key_names = re.findall(r"\{param:(\w+)\}", str(self.keys.get("concurrency_key")))
        is_exact = self._is_exact
        if is_exact is None and (project := project_of(self.function)):
            is_exact = project.exact_arguments
        return Signature(self.function, key_names, is_exact=bool(is_exact))

    @property
    def _parameter_names(self) -> dict[str, bool]:
        return {**self.signature.names(), **self._markers}

    @property
    def _traits(self) -> list[str]:
        # The function that runs Django's tasks accepts the calls of other versions of this package.
        return [] if self.function.__module__.startswith("stint.") else self.signature.traits()

    def options(self, client: Client | AsyncClient | None = None, **options: Unpack[Submission]) -> Self:
        """Returns a copy that submits through this client and with these options."""
        other = object.__new__(type(self))
        vars(other).update(vars(self))
        other.signature, other._client, other._options = self.signature, client or self._client, self._options | options
        return other

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R]:
        """Submits a job that calls the function with these arguments."""
        parameters = self.signature.parameters(*args, **kwargs)
        return self.handle(run(self._submit(self._blocking_client(), parameters, self._options)))

    async def submit_async(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncHandle[R]:
        parameters = self.signature.parameters(*args, **kwargs)
        return self.handle_async(await self._submit(self._async_client(), parameters, self._options))

    def submit_and_wait(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Like `submit(...).result()`, but a short job takes one request."""
        return run(self._submit_and_wait(self._blocking_client(), self.signature.parameters(*args, **kwargs)))

    async def submit_and_wait_async(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return await self._submit_and_wait(self._async_client(), self.signature.parameters(*args, **kwargs))

    def submit_on_commit(self, /, *args: P.args, **kwargs: P.kwargs) -> None:
        """Submits a job when Django's default database commits, or at once outside a transaction."""
        from django.db import transaction

        # Validate now, while an error can still roll the transaction back.
        parameters, client = self.signature.parameters(*args, **kwargs), self._blocking_client()
        options = Submission(trace=trace) | self._options if (trace := trace_context()) else self._options
        check_submission(submission(self.name, parameters, options))
        transaction.on_commit(lambda: run(self._submit(client, parameters, options)))

    def submit_all(self, calls: Iterable[Mapping[str, object]]) -> list[Handle[R]]:
        """Atomically submits one job for each mapping of arguments, up to 10,000."""
        parameters = [self.signature.parameters(**call) for call in calls]
        client, decode = self._blocking_client(), self.signature.result.decode
        ids = run(self._once_deployed(client, lambda: client.submit_all(self.name, parameters, **self._options)))
        return [Handle(AsyncHandle(id, client, decode)) for id in ids]

    async def submit_all_async(self, calls: Iterable[Mapping[str, object]]) -> list[AsyncHandle[R]]:
        parameters = [self.signature.parameters(**call) for call in calls]
        client, decode = self._async_client(), self.signature.result.decode
        ids = await self._once_deployed(client, lambda: client.submit_all(self.name, parameters, **self._options))
        return [AsyncHandle(id, client, decode) for id in ids]

    def handle(self, id: str) -> Handle[R]:
        """Returns a handle for an existing job of this function."""
        return Handle(AsyncHandle(id, self._blocking_client(), self.signature.result.decode))

    def handle_async(self, id: str) -> AsyncHandle[R]:
        return AsyncHandle(id, self._async_client(), self.signature.result.decode)

    async def _once_deployed(self, client: AsyncClient, send: Callable[[], Awaitable[T]]) -> T:
        """Lets a job wait if its worker has the code of this function before the cluster has its declaration."""
        for tries in range(int(limits.DEPLOYMENT_TIMEOUT / limits.DEPLOYMENT_POLL_INTERVAL)):
            try:
                return await send()
            except errors.Refused as refusal:
                if not (is_undeclared(refusal) and Project.running and Project.running.has(self.function)):
                    raise
                if not tries:
                    print(f"stint: waiting for `deploy` to declare {self.name}: {refusal}", file=sys.stderr)
            await client._transport.sleep(limits.DEPLOYMENT_POLL_INTERVAL)
        return await send()

    async def _submit(self, client: AsyncClient, parameters: dict[str, str], options: Submission) -> str:
        return (await self._once_deployed(client, lambda: client.submit(self.name, parameters, **options))).id

    async def _submit_and_wait(self, client: AsyncClient, parameters: dict[str, str]) -> R:
        job = await self._once_deployed(
            client, lambda: client.submit_and_wait(self.name, parameters, follow_retries=True, **self._options)
        )
        handle: AsyncHandle[R] = AsyncHandle(job.id, client, self.signature.result.decode)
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

    def _eager_client(self, *, is_blocking: bool) -> AsyncClient:
        keys, project = self.keys, current_project()
        is_task = project and DJANGO_QUEUES in project.modules and self.function.__module__.startswith("stint.")
        if project and (is_task or project.has(self.function)):
            keys = {**project.defaults, **keys, "application": project.name}
        definition = _eager.Definition(self.function, self.signature, keys, has_client=self._client is not None)
        return _eager.active[-1]._client(self.name, definition, is_blocking=is_blocking)


def is_undeclared(refusal: errors.Refused) -> bool:
    """Returns whether a submission may have been refused because its action does not exist."""
    return refusal.code in ("NOT_AUTHORIZED", "NO_SUCH_ACTION") and not refusal.is_repetition


@functools.lru_cache(limits.SHARED_CLIENTS_MAX)
def shared_client(loop: asyncio.AbstractEventLoop | None, _key: object) -> AsyncClient:
    return AsyncClient() if loop else BlockingCore()


def cache_key() -> tuple[object, ...]:
    """Returns the cache key of a shared client. A fork, or the next job's token in a reused process, changes it."""
    return (os.getpid(), *map(os.environ.get, ("STINT_ADDRESS", "STINT_TOKEN", "STINT_CA", "STINT_CONTEXT")))


class Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Function[P, R, Coroutine[Any, Any, R]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Function[P, R, R]: ...


@overload
def job(function: Callable[P, Coroutine[Any, Any, R]], /) -> Function[P, R, Coroutine[Any, Any, R]]: ...
@overload
def job(function: Callable[P, R], /) -> Function[P, R, R]: ...
@overload
def job(*, name: str = "", exact_arguments: bool | None = None, **keys: object) -> Decorator: ...
def job(function: Any = None, /, *, name: str = "", exact_arguments: bool | None = None, **keys: object) -> Any:
    """Turns a function into an action. `keys` are the keys of `[actions.NAME]`, which `stint apply` validates.

    `exact_arguments` refuses a submission whose arguments would arrive changed. It is the default in an application.
    """
    decorate = functools.partial(Function, name=name, keys=keys, is_exact=exact_arguments)
    return decorate if function is None else decorate(function)
