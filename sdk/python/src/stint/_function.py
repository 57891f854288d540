"""The `@stint.job` decorator."""

import functools
import inspect
import re
import sys
import weakref
from collections.abc import Callable, Coroutine, Mapping
from typing import Any, Generic, ParamSpec, Protocol, Self, SupportsIndex, TypeVar, Unpack, overload

from . import _eager, _hooks
from ._client import AsyncClient, Client
from ._control import Exceptions
from ._project import DJANGO_QUEUES, Project, current_project, project_of
from ._signature import Signature
from ._submission import Submission
from ._submitter import Submitter

P = ParamSpec("P")
R = TypeVar("R")
# The return type of a direct call: the result, or a coroutine that produces it.
C = TypeVar("C")

# Action keys that are derived from the function.
DERIVED = {"command", "shell", "interpreter", "parameters", "only_declared"}

# The functions that this process has decorated.
defined: "weakref.WeakSet[Function[..., Any, Any]]" = weakref.WeakSet()


class Function(Submitter[P, R], Generic[P, R, C]):
    """A function that is also an action. Calling it runs it locally, and submitting it runs it on a worker."""

    def __init__(
        self,
        function: Callable[P, C],
        name: str,
        keys: Mapping[str, object],
        is_exact: bool | None = None,
        retry_on: Exceptions = BaseException,
        ignore_result: bool = False,
    ) -> None:
        if not inspect.isfunction(function) or not function.__qualname__.isidentifier():
            raise TypeError(f"{function!r} cannot be a job: only functions at the top of a module are supported")
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"{function.__name__}() is a generator, but a job must return a single result")
        if derived := keys.keys() & DERIVED:
            raise TypeError(f"{function.__name__}(): `{min(derived)}` is derived from the function; remove it")
        if keys.get("concurrency", 1) != 1 and not inspect.iscoroutinefunction(function):
            raise TypeError(f"{function.__name__}(): only an `async def` can have `concurrency`")
        kinds = retry_on if isinstance(retry_on, tuple | list) else [retry_on]
        if not all(isinstance(each, type) and issubclass(each, BaseException) for each in kinds):
            raise TypeError(f"{function.__name__}(): retry_on takes exception classes, not {retry_on!r}")
        functools.update_wrapper(self, function)
        super().__init__(name or function.__name__)
        self.function: Callable[P, C] = function
        self.keys, self._is_exact = keys, is_exact
        self._policy = _hooks.Policy(tuple(kinds), ignore_result, keys.get("no_retry_exit_codes") or ())
        defined.add(self)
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
        key_names = re.findall(r"\{param:(\w+)[.}]", str(self.keys.get("concurrency_key")))
        is_exact = self._is_exact
        if is_exact is None and (project := project_of(self.function)):
            is_exact = project.exact_arguments
        return Signature(self.function, key_names, is_exact=is_exact is not False)

    @property
    def _parameter_names(self) -> dict[str, bool]:
        return {**self.signature.names(), **self._markers}

    @property
    def _traits(self) -> list[str]:
        # The function that runs Django's tasks accepts the calls of other versions of this package.
        return [] if self.function.__module__.startswith("stint.") else self.signature.traits()

    def options(
        self, client: Client | AsyncClient | None = None, *, session: object = None, **options: Unpack[Submission]
    ) -> Self:
        # The copy shares the signature, which takes milliseconds to read.
        _ = self.signature
        return super().options(client, session=session, **options)

    def on_final_failure(self, hook: _hooks.FailureHook) -> _hooks.FailureHook:
        """Registers `hook(run, error)` to be called when a job of this function fails and gets no retry."""
        self._policy.final_hooks.append(_hooks.plain(hook))
        return hook

    def encode(self, /, *args: P.args, **kwargs: P.kwargs) -> dict[str, str]:
        return self.signature.parameters(*args, **kwargs)

    def _effective_keys(self, project: Project | None) -> Mapping[str, object]:
        """Returns the action's keys, with those of the project's application if that has this function."""
        is_task = project and DJANGO_QUEUES in project.modules and self.function.__module__.startswith("stint.")
        if project and (is_task or project.has(self.function)):
            return {"large_values": True, **project.defaults, **self.keys, "application": project.name}
        return self.keys

    def _has_large_values(self) -> bool:
        return bool(self._effective_keys(project_of(self.function) or current_project()).get("large_values"))

    def _decode(self, result: bytes, encoding: str) -> Any:
        return None if self._policy.ignores_result else self.signature.result.from_result(result, encoding)

    def _is_being_deployed(self) -> bool:
        return bool(Project.running and Project.running.has(self.function))

    def _eager_client(self, *, is_blocking: bool) -> AsyncClient:
        keys = self._effective_keys(current_project())
        definition = _eager.Definition(
            self.function, self.signature, keys, self._policy, has_client=self._client is not None
        )
        return _eager.active[-1]._client(self.name, definition, is_blocking=is_blocking)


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
def job(
    *,
    name: str = "",
    exact_arguments: bool | None = None,
    retry_on: Exceptions = BaseException,
    ignore_result: bool = False,
    **keys: object,
) -> Decorator: ...
def job(
    function: Any = None,
    /,
    *,
    name: str = "",
    exact_arguments: bool | None = None,
    retry_on: Exceptions = BaseException,
    ignore_result: bool = False,
    **keys: object,
) -> Any:
    """Turns a function into an action. `keys` are the keys of `[actions.NAME]`, which `stint apply` validates.

    Only the exceptions in `retry_on` use the job's retries. With `ignore_result`, the returned value is not stored.
    `exact_arguments=False` lets a value that cannot arrive as it is arrive as its annotation reads it.
    """
    decorate = functools.partial(
        Function, name=name, keys=keys, is_exact=exact_arguments, retry_on=retry_on, ignore_result=ignore_result
    )
    return decorate if function is None else decorate(function)
