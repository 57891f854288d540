"""Detects work that a job leaves behind, which would continue under the next job's lease in a reused process.

Libraries keep daemon threads, tasks and timers for their connection pools and exporters. Retiring a process for those
would make every job import the application again. Work therefore counts if the application's own code started it, which
only the call that starts it can tell.
"""

import asyncio
import functools
import os
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from types import FrameType
from typing import Any

from . import _limits as limits
from ._revision import library_directories

# Modules that start work on behalf of their caller.
SCHEDULERS = ("asyncio.tasks", "asyncio.base_events", "asyncio.threads", "concurrent.futures._base")


class Leftovers:
    def __init__(self, modules: Iterable[str]) -> None:
        """`modules` have the jobs' functions. Their packages are the application's, even if they are installed."""
        self._packages = {module.partition(".")[0] for module in modules}
        self._libraries = (*(f"{directory}/" for directory in library_directories()), "<frozen ")
        self._is_recording = False
        # Weak, so that a long job does not accumulate its finished work.
        self._work: weakref.WeakValueDictionary[int, Any] = weakref.WeakValueDictionary()
        self._observe(threading.Thread, "start")
        self._observe(ThreadPoolExecutor, "submit")
        self._observe(asyncio.BaseEventLoop, "create_task")
        self._observe(asyncio.BaseEventLoop, "call_at")

    @contextmanager
    def recording(self) -> Iterator[None]:
        self._work.clear()
        self._is_recording = True
        try:
            yield
        finally:
            self._is_recording = False

    def find(self, runner: asyncio.Runner) -> object | None:
        """Returns some recorded work that does not finish within a short time."""
        end = time.monotonic() + limits.LEFTOVER_TIMEOUT
        # Work that finishes meanwhile can start more.
        self._is_recording = True
        while (work := self.first_pending()) and time.monotonic() < end:
            runner.run(asyncio.sleep(limits.LEFTOVER_POLL_INTERVAL))
        self._is_recording = False
        return work

    def first_pending(self) -> object | None:
        return next((work for each in self._work.valuerefs() if (work := each()) and is_pending(work)), None)

    def _observe(self, owner: type, name: str) -> None:
        original: Callable[..., object] = getattr(owner, name)

        @functools.wraps(original)
        def observed(instance: object, /, *args: object, **kwargs: object) -> object:
            result = original(instance, *args, **kwargs)
            work = instance if owner is threading.Thread else result
            if self._is_recording and self._belongs_to_job(work, sys._getframe(1)):
                self._work[id(work)] = work
            return result

        setattr(owner, name, observed)

    def _belongs_to_job(self, work: object, caller: FrameType) -> bool:
        while caller.f_back and caller.f_globals.get("__name__") in SCHEDULERS:
            caller = caller.f_back
        package = str(caller.f_globals.get("__name__")).partition(".")[0]
        # The threads of an executor only wait for futures, which are observed themselves.
        if package in (__package__, "concurrent"):
            return False
        if isinstance(work, threading.Thread) and not work.daemon:
            return True
        return package in self._packages or not caller.f_code.co_filename.startswith(self._libraries)


def prepare_exit(work: object, code: int) -> None:
    """Explains why the process exits, and bounds the time for which Python then waits for its threads."""

    def give_up() -> None:
        os.write(2, f"stint: ended the threads that still ran after {limits.LEFTOVER_EXIT_TIMEOUT:g} s\n".encode())
        os._exit(code)

    print(f"stint: this process is not reused, because the job did not wait for {work!r}", file=sys.stderr)
    timer = threading.Timer(limits.LEFTOVER_EXIT_TIMEOUT, give_up)
    timer.daemon = True
    timer.start()


def is_pending(work: Any) -> bool:
    if isinstance(work, threading.Thread):
        return work.is_alive()
    if isinstance(work, asyncio.TimerHandle):
        # A timer has no public method that says whether it has fired.
        return not work.cancelled() and getattr(work, "_scheduled", True)
    return not work.done()
