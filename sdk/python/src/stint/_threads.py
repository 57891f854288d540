"""Decides whether a fork can do without the other threads of a preloaded process.

A fork would wait forever for the work or the locks of a thread that it has lost. A thread is therefore harmless only if
it is idle, and known to be replaced in the fork.
"""

import functools
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from . import _limits as limits

SENTRY_SENDER = "sentry_sdk.worker.BackgroundWorker._target"
# The targets of the threads that their library starts again in a fork.
RESTARTED = {
    "opentelemetry.sdk._shared_internal.BatchProcessor.worker",
    "opentelemetry.sdk.metrics._internal.export.PeriodicExportingMetricReader._ticker",
    "sentry_sdk._batcher.Batcher._flush_loop",
    "sentry_sdk._span_batcher.SpanBatcher._flush_loop",
    "sentry_sdk.monitor.Monitor._ensure_running.<locals>._thread",
}
# The name of the allocator's thread in Arrow, which pandas imports. A fork frees its memory without the thread.
ALLOCATOR_THREAD = "jemalloc_bg_thd"


@contextmanager
def starting_daemons() -> Iterator[None]:
    """Makes daemons of the import's threads. Without a fork, a failed job would otherwise wait for them forever."""
    original, is_active = threading.Thread.start, True

    @functools.wraps(original)
    def start(thread: threading.Thread) -> None:
        if is_active:
            thread.daemon = True
        original(thread)

    # The wrapper stays, because libraries wrap it in turn.
    threading.Thread.start = start  # type: ignore[method-assign, assignment]
    try:
        yield
    finally:
        is_active = False


def stop_native_pools() -> None:
    """Runs the fork handlers of C libraries. That of OpenBLAS ends its threads until the next computation."""
    if len(native_states()) > threading.active_count():
        with suppress(OSError):
            # With a group, `subprocess` calls `fork` instead of `vfork`, and runs none of Python's fork handlers.
            subprocess.run(["true"], group=os.getegid())


def lost_threads(executors: list[Any]) -> list[str]:
    """Describes the threads that a fork may need. It waits briefly for those that may become harmless."""
    end = time.monotonic() + limits.THREAD_IDLE_TIMEOUT
    queues = {thread: executor._work_queue for executor in executors for thread in executor._threads}
    while True:
        threads = [each for each in threading.enumerate() if each is not threading.current_thread()]
        unknown = [each for each in threads if each not in queues and target_name(each) not in RESTARTED]
        senders = [each for each in unknown if target_name(each) == SENTRY_SENDER]
        if unknown != senders:
            return [f"the thread {each.name!r}" for each in unknown if each not in senders]
        for sender in senders:
            # In a fork, its queue would wake the lost thread. It sends its events and ends, until there are more.
            vars(sender)["_target"].__self__.kill()
        busy = [each for each in threads if not is_idle(each) or (each in queues and not queues[each].empty())]
        states = native_states()
        has_native = len(states) > len(threads) + 1
        # A thread that has been joined can still be exiting. One that sleeps is not.
        may_change = busy or senders or (has_native and len(states) - states.count("S") > 1)
        if not may_change or time.monotonic() > end:
            return [f"the thread {each.name!r}" for each in busy + senders] + ["a native thread"] * has_native
        time.sleep(limits.THREAD_IDLE_POLL_INTERVAL)


def target_name(thread: threading.Thread) -> str:
    target = getattr(thread, "_target", None)
    return f"{getattr(target, '__module__', '')}.{getattr(target, '__qualname__', '')}"


def is_idle(thread: threading.Thread) -> bool:
    """Returns whether a thread is in the loop of its target, and not in a function that does its work."""
    frame = sys._current_frames().get(thread.ident or 0)
    while frame and frame.f_globals is vars(threading):
        frame = frame.f_back
    return frame is not None and frame.f_code is getattr(getattr(thread, "_target", None), "__code__", None)


def native_states() -> list[str]:
    """Returns the scheduler's state of each thread but the allocator's, including those that Python does not know."""
    states = []
    for task in os.listdir("/proc/self/task"):
        with suppress(FileNotFoundError, ProcessLookupError):
            start, _, rest = Path(f"/proc/self/task/{task}/stat").read_text(errors="replace").rpartition(") ")
            if not start.endswith(ALLOCATOR_THREAD):
                states.append(rest[:1])
    return states
