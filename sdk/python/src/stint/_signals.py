"""Ends a job on SIGTERM, and prints where it was, so that a deadline leaves a traceback as other failures do.

A job's own forks get none of these handlers. A process pool ends its workers with SIGTERM, and a Python handler does
not run while the worker is in a call into C.
"""

import asyncio
import faulthandler
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import islice
from types import FrameType
from typing import Any, NoReturn

from . import _limits as limits


def exit_on_sigterm() -> None:
    """Raises `SystemExit` on SIGTERM, which would otherwise kill Python without running its `finally` blocks."""
    signal.signal(signal.SIGTERM, raise_exit)
    forking = threading.local()

    def block() -> None:
        # Python forgets a signal that reaches its handler in a child that is still starting.
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    os.register_at_fork(after_in_child=remove_handlers)
    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=unblock)


def raise_exit(number: int, frame: FrameType | None) -> NoReturn:
    sys.exit(128 + number)


def remove_handlers() -> None:
    """Leaves only the handlers that the application has installed."""
    handler = signal.getsignal(signal.SIGTERM)
    if isinstance(handler, StackPrinter):
        handler = handler.previous
    # This restores the handler from the time of the registration, which the job may have replaced.
    faulthandler.unregister(signal.SIGTERM)
    if handler is not None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL if handler is raise_exit else handler)
    # The event loop of an async job has a handler that cancels the job's task.
    method = getattr(signal.getsignal(signal.SIGINT), "func", None)
    if isinstance(getattr(method, "__self__", None), asyncio.Runner):
        signal.signal(signal.SIGINT, signal.default_int_handler)


@dataclass
class StackPrinter:
    previous: Callable[[int, FrameType | None], object]

    def __call__(self, number: int, frame: FrameType | None) -> None:
        with suppress(Exception):
            # The signal may have interrupted a write to sys.stderr.
            os.write(2, "".join(islice(other_stacks(), limits.STACKS_MAX)).encode(errors="backslashreplace"))
        with default_action_exits():
            self.previous(number, frame)


@contextmanager
def default_action_exits() -> Iterator[None]:
    """Lets the job clean up if the application's handler restores the default action, and raises the signal again."""
    module: Any = sys.modules["_signal"]
    original = module.signal

    def set_handler(number: int, handler: object) -> object:
        return original(number, raise_exit if (number, handler) == (signal.SIGTERM, signal.SIG_DFL) else handler)

    module.signal = set_handler
    try:
        yield
    finally:
        module.signal = original


def print_stacks_on_sigterm() -> None:
    previous = signal.getsignal(signal.SIGTERM)
    if not callable(previous):
        return
    signal.signal(signal.SIGTERM, StackPrinter(previous))
    # This prints the main thread even if a database driver blocks it in C, where no Python handler runs.
    faulthandler.register(signal.SIGTERM, file=2, all_threads=False, chain=True)
    # faulthandler makes system calls restart, so that a blocking read would never return to Python.
    signal.siginterrupt(signal.SIGTERM, True)


def other_stacks() -> Iterator[str]:
    """Yields the stacks of the event loop's tasks, and of all threads but this one."""
    with suppress(RuntimeError):
        for task in asyncio.all_tasks():
            lines = traceback.StackSummary.extract(awaiting_frames(task.get_coro())).format()
            yield f"Task {task.get_name()!r} (most recent call last):\n{''.join(lines)}"
    frames = sys._current_frames()
    for thread in threading.enumerate():
        if thread is not threading.current_thread() and (frame := frames.get(thread.ident or 0)):
            yield f"Thread {thread.name!r} (most recent call last):\n{''.join(traceback.format_stack(frame))}"


def awaiting_frames(coroutine: Any) -> Iterator[tuple[FrameType, int]]:
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame, frame.f_lineno
        coroutine = coroutine.cr_await
