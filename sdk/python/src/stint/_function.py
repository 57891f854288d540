"""Jobs as functions: `@stint.job`, and how they are submitted."""

import asyncio
import copy
import functools
import inspect
import os
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import Any, Generic, ParamSpec, Protocol, Self, TypeVar, Unpack, overload

from . import _limits as limits
from ._client import AsyncClient, Client, NeverSuspended, run
from ._handle import AsyncHandle, Handle
from ._signature import Signature
from ._submission import Submission

P = ParamSpec("P")
R = TypeVar("R")
# What a call returns: the result, or a coroutine that gives it.
C = TypeVar("C")

# Keys of the action that follow from the function.
DERIVED = {"command", "shell", "interpreter", "parameters", "only_declared"}


class Function(Generic[P, R, C]):
    """A function that is an action too. Calling it runs it here, submitting it on a worker."""

    def __init__(self, function: Callable[P, C], name: str, keys: Mapping[str, object]) -> None:
        if not inspect.isfunction(function) or not function.__qualname__.isidentifier():
            raise TypeError(f"{function!r} cannot be a job: a worker finds only functions at the top of a module")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__}() yields; a job returns one result")
        if derived := keys.keys() & DERIVED:
            raise TypeError(f"{function.__name__}(): `{min(derived)}` follows from the function; leave it out")
        functools.update_wrapper(self, function)
        self.function: Callable[P, C] = function
        self.name, self.keys = name or function.__name__, keys
        self._client: Client | AsyncClient | None = None
        self._options: Submission = {}

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> C:
        return self.function(*args, **kwargs)

    @functools.cached_property
    def signature(self) -> Signature:
        """Read at its first use: annotations may name classes that stand below the function."""
        return Signature(self.function)

    def options(self, client: Client | AsyncClient | None = None, **options: Unpack[Submission]) -> Self:
        """The same function, submitted through this client and with these options."""
        other = copy.copy(self)
        other.signature, other._client, other._options = self.signature, client or self._client, self._options | options
        return other

    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> Handle[R]:
        """Creates a job that calls it with these arguments."""
        parameters = self.signature.parameters(*args, **kwargs)
        return self.handle(run(self._blocking().submit(self.name, parameters, **self._options)).id)

    async def submit_async(self, /, *args: P.args, **kwargs: P.kwargs) -> AsyncHandle[R]:
        parameters = self.signature.parameters(*args, **kwargs)
        return self.handle_async((await self._of_loop().submit(self.name, parameters, **self._options)).id)

    def submit_all(self, calls: Iterable[Mapping[str, object]]) -> list[Handle[R]]:
        """Creates a job for each set of arguments, all or none. At most 10,000."""
        parameters = [self.signature.parameters(**call) for call in calls]
        return list(map(self.handle, run(self._blocking().submit_all(self.name, parameters, **self._options))))

    async def submit_all_async(self, calls: Iterable[Mapping[str, object]]) -> list[AsyncHandle[R]]:
        parameters = [self.signature.parameters(**call) for call in calls]
        return list(map(self.handle_async, await self._of_loop().submit_all(self.name, parameters, **self._options)))

    def handle(self, id: str) -> Handle[R]:
        """One of its jobs, whoever has submitted it."""
        return Handle(AsyncHandle(id, self._blocking(), self.signature.result.decode))

    def handle_async(self, id: str) -> AsyncHandle[R]:
        return AsyncHandle(id, self._of_loop(), self.signature.result.decode)

    def _blocking(self) -> AsyncClient:
        if isinstance(self._client, AsyncClient):
            raise TypeError("with an AsyncClient, use the methods that end in _async")
        return self._client._inner if self._client else shared(None, surroundings())

    def _of_loop(self) -> AsyncClient:
        if isinstance(self._client, Client):
            raise TypeError("the methods that end in _async take an AsyncClient")
        return self._client or shared(asyncio.get_running_loop(), surroundings())


@functools.lru_cache(limits.SHARED_CLIENTS_MAX)
def shared(loop: asyncio.AbstractEventLoop | None, _surroundings: object) -> AsyncClient:
    return AsyncClient() if loop else NeverSuspended()


def surroundings() -> tuple[object, ...]:
    """What a client cannot outlast: a fork, or in a warm process the token of the next job."""
    return (os.getpid(), *map(os.environ.get, ("STINT_ADDRESS", "STINT_TOKEN", "STINT_CA")))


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
def job(*, name: str = "", **keys: object) -> Decorator: ...
def job(function: Any = None, /, *, name: str = "", **keys: object) -> Any:
    """Makes a function an action. `keys` are those of `[actions.NAME]`, which `stint apply` checks."""
    decorate = functools.partial(Function, name=name, keys=keys)
    return decorate if function is None else decorate(function)
