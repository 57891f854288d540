"""The exceptions with which a job controls its retries, and the report of a failure to the worker."""

import traceback
from collections.abc import Iterator
from contextlib import contextmanager

from . import _limits as limits
from . import _values as values

EXITED_EARLY = "the process exited with 0 before its function had returned: return instead"

Exceptions = type[BaseException] | tuple[type[BaseException], ...] | list[type[BaseException]]


class NoRetry(Exception):
    """Fails the job without using its remaining retries."""


class Delayed(Exception):
    def __init__(self, delay: values.Delay, reason: str = "") -> None:
        """`delay` is a number of seconds, a `timedelta`, or a duration such as "1m30s"."""
        super().__init__(delay, reason)
        self.delay, self.reason = values.delay(delay), reason

    def __str__(self) -> str:
        return f"{self.reason} (delay: {self.delay})" if self.reason else self.delay


class RetryAfter(Delayed):
    """Fails the job. If it has a retry left, that is due after `delay` instead of the action's backoff."""

    def __init__(self, delay: values.Delay, reason: str = "", *, hold_key: bool = False) -> None:
        """With `hold_key`, no job with the same concurrency key starts during the delay."""
        super().__init__(delay, reason)
        self.hold_key = hold_key


class Snooze(Delayed):
    """Runs the same job again after `delay`. This is not a failure, and uses no retry."""


def leaves(error: BaseException) -> list[BaseException]:
    """Returns the exceptions in a group, such as that of a `TaskGroup`, or else the exception itself."""
    if isinstance(error, BaseExceptionGroup):
        return [leaf for each in error.exceptions for leaf in leaves(each)]
    return [error]


def control_of(error: BaseException | None) -> BaseException | None:
    """Returns the exception that controls the retry. A snooze must not hide the failure of another task."""
    found = [] if error is None else leaves(error)
    if found and all(isinstance(each, Snooze) for each in found):
        return found[0]
    return next((each for kind in (NoRetry, RetryAfter) for each in found if isinstance(each, kind)), None)


def directive(error: BaseException) -> str:
    """Returns the first line of the result file, from which the worker decides about a retry."""
    match control := control_of(error):
        case NoRetry():
            return "::stint-no-retry\n"
        case RetryAfter():
            return f"::stint-retry-after {control.delay}{' hold-key' if control.hold_key else ''}\n"
        case Snooze():
            return f"::stint-snooze {control.delay}\n"
    return ""


def is_failure(error: BaseException) -> bool:
    return not isinstance(control_of(error), Snooze)


@contextmanager
def expecting_return() -> Iterator[None]:
    """Fails a function that exits with 0. Its work may be done or not, so it gets no retry."""
    try:
        yield
    except SystemExit as exit:
        if exit.code in (None, 0):
            raise NoRetry(EXITED_EARLY) from exit
        raise


def describe(error: BaseException) -> str:
    """Returns the traceback without this package's outer frames, or the reason for a snooze."""
    if isinstance(control := control_of(error), Snooze):
        return f"snoozed: {control}\n"
    frames = error.__traceback__
    while frames and frames.tb_frame.f_globals.get("__package__") == __package__:
        frames = frames.tb_next
    return "".join(traceback.format_exception(type(error), error, frames))


def truncate(text: str) -> str:
    data, half = text.encode(errors="backslashreplace"), limits.TRACEBACK_BYTES_MAX // 2
    if len(data) > 2 * half:
        data = data[:half] + b"\n[...] see the job's output for the full traceback\n" + data[-half:]
    return data.decode(errors="ignore")
