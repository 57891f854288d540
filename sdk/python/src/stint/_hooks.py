"""Hooks that run around every job of a process.

A hook that fails before the function fails the job. Later failures are only logged, because a broken exporter must not
cause finished work to be repeated.
"""

import contextvars
import inspect
import logging
import signal
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from typing import Any, Self, TypeVar

from ._control import NoRetry, control_of, directive, is_failure, leaves, truncate
from ._current import variable

log = logging.getLogger("stint")


@dataclass(frozen=True)
class Run:
    """One attempt of a job. Its values stay the same when the process goes on to another job."""

    job_id: str
    action: str
    attempt: int
    retries_left: int | None
    """0 if a failure of this attempt is final."""
    parameters: Mapping[str, str]
    """The arguments as they were sent, before validation."""
    trace: Mapping[str, str]
    """The submitter's W3C `traceparent` and `tracestate`, if any."""

    @classmethod
    def _from_variables(cls, variables: Mapping[str, str], parameters: Mapping[str, str]) -> Self:
        left = variables.get("STINT_RETRIES_LEFT")
        trace = {name: variables.get(f"STINT_{name.upper()}") for name in ("traceparent", "tracestate")}
        return cls(
            job_id=variables.get("STINT_JOB_ID", ""),
            action=variables.get("STINT_ACTION", ""),
            attempt=int(variables.get("STINT_ATTEMPT", "1")),
            retries_left=int(left) if left else None,
            parameters=parameters,
            trace={name: value for name, value in trace.items() if value},
        )


@dataclass(frozen=True)
class Policy:
    """What a function does with its outcome."""

    retry_on: tuple[type[BaseException], ...]
    ignores_result: bool
    final_exit_codes: Any
    final_hooks: list[Callable[..., object]] = field(default_factory=list)

    def forbids_retry(self, error: BaseException) -> bool:
        if isinstance(error, SystemExit):
            return error.code in self.final_exit_codes
        if control := control_of(error):
            return isinstance(control, NoRetry)
        return 1 in self.final_exit_codes or not any(
            isinstance(each, self.retry_on) for each in [error, *leaves(error)]
        )

    def is_final(self, run: Run, error: BaseException) -> bool:
        """Returns whether a failure ends the job. A SIGTERM before the deadline is a cancellation or a shutdown."""
        is_stopped = isinstance(error, SystemExit) and error.code == 128 + signal.SIGTERM
        if is_stopped and time.time() < float(variable("STINT_DEADLINE_MS") or "inf") / 1000 - 1:
            return False
        return not run.retries_left or self.forbids_retry(error)


def failure_result(error: BaseException, text: str, policy: Policy | None) -> str:
    """Returns the result of a failed job: the line that controls its retry, and `text` as its reason."""
    return directive(NoRetry() if policy and policy.forbids_retry(error) else error) + truncate(text)


Hook = TypeVar("Hook", bound=Callable[[Run], object])
AroundHook = TypeVar("AroundHook", bound=Callable[[Run], Iterator[object]])
FailureHook = TypeVar("FailureHook", bound=Callable[[Run, BaseException], object])

around: list[Callable[[Run], AbstractContextManager[object]]] = []
before: list[Callable[[Run], object]] = []
failure: list[Callable[[Run, BaseException], object]] = []
after: list[Callable[[Run], object]] = []
current: contextvars.ContextVar[Run | None] = contextvars.ContextVar("stint_run", default=None)


def current_run() -> Run | None:
    """Returns the attempt that the calling code belongs to, or `None` outside a job."""
    return current.get()


def before_job(hook: Hook) -> Hook:
    """Registers `hook(run)` to be called before each job."""
    before.append(plain(hook))
    return hook


def after_job(hook: Hook) -> Hook:
    """Registers `hook(run)` to be called after each job and all other hooks, whatever the outcome."""
    after.append(plain(hook))
    return hook


def on_failure(hook: FailureHook) -> FailureHook:
    """Registers `hook(run, error)` to be called for each failed attempt."""
    failure.append(plain(hook))
    return hook


def around_job(hook: AroundHook) -> AroundHook:
    """Registers a generator `hook(run)`. The job runs at its `yield`, which raises the job's failure."""
    is_generator = bool(inspect.isgeneratorfunction(hook))
    if not is_generator:
        raise TypeError(f"{hook!r} cannot be an around_job hook: use an undecorated `def` with one `yield`")
    around.append(contextmanager(hook))
    return hook


def plain(hook: Callable[..., object]) -> Callable[..., object]:
    is_lazy = (inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction)
    if not callable(hook) or any(check(hook) for check in is_lazy):
        raise TypeError(f"{hook!r} cannot be a hook: use a function without `async` and `yield`")
    return hook


@contextmanager
def applied(run: Run, context: contextvars.Context, policy: Policy) -> Iterator[None]:
    """Runs the hooks around a block. They share `context` with the job's function."""
    entered: list[AbstractContextManager[object]] = []
    outcome: tuple[Any, Any, Any] = (None, None, None)
    context.run(current.set, run)
    try:
        for manager in (hook(run) for hook in around):
            context.run(manager.__enter__)
            entered.append(manager)
        for hook in before:
            context.run(hook, run)
        yield
    except BaseException as error:
        if is_failure(error):
            outcome = (type(error), error, error.__traceback__)
            for report in [*failure, *(policy.final_hooks if policy.is_final(run, error) else ())]:
                context.run(call_logging_errors, report, run, error)
        raise
    finally:
        for manager in reversed(entered):
            context.run(call_logging_errors, manager.__exit__, *outcome)
        for hook in after:
            context.run(call_logging_errors, hook, run)


def call_logging_errors(hook: Callable[..., object], *arguments: object) -> None:
    try:
        hook(*arguments)
    except Exception:
        log.exception("a hook failed; the job's outcome is unchanged")
