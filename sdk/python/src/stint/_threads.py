"""Decides whether a fork can do without the other threads of a preloaded process.

A fork would wait forever for the work or the locks of a thread that it has lost. A thread is therefore harmless only if
it is idle, and known to be replaced in the fork or to serve other processes.
"""

import functools
import os
import signal
import subprocess
import sys
import threading
import time
import weakref
from contextlib import suppress
from pathlib import Path
from typing import Any

from . import _limits as limits
from ._servers import Servers

EXECUTOR = "concurrent.futures.thread._worker"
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


def bound_exit() -> None:
    """Bounds Python's wait at exit for the import's threads and their offspring. A fork would not have them at all."""
    others = [each for each in threading.enumerate() if each is not threading.current_thread()]
    # An idle executor will only have the work of jobs.
    inherited = weakref.WeakSet(each for each in others if not (target_name(each) == EXECUTOR and is_idle(each)))
    original_start, original_shutdown = threading.Thread.start, vars(threading)["_shutdown"]

    @functools.wraps(original_start)
    def start(thread: threading.Thread) -> None:
        if threading.current_thread() in inherited:
            inherited.add(thread)
        original_start(thread)

    def give_up(*_: object) -> None:
        if all(each.daemon or each in inherited or each is threading.main_thread() for each in threading.enumerate()):
            raise TimeoutError("the import's threads have not ended")

    def shutdown() -> None:
        signal.signal(signal.SIGALRM, give_up)
        signal.setitimer(signal.ITIMER_REAL, limits.IMPORT_EXIT_TIMEOUT, limits.IMPORT_EXIT_TIMEOUT)
        try:
            original_shutdown()
        except TimeoutError as error:
            print(f"stint: exiting, although {error}", file=sys.stderr)
        finally:
            signal.setitimer(signal.ITIMER_REAL, 0)

    if any(not each.daemon for each in inherited):
        threading.Thread.start = start  # type: ignore[method-assign, assignment]
        vars(threading)["_shutdown"] = shutdown


def stop_native_pools() -> None:
    """Runs the fork handlers of C libraries. That of OpenBLAS ends its threads until the next computation."""
    if len(native_states()) > threading.active_count():
        with suppress(OSError):
            # With a group, `subprocess` calls `fork` instead of `vfork`, and runs none of Python's fork handlers.
            subprocess.run(["true"], group=os.getegid())


def lost_threads(executors: list[Any], servers: Servers) -> list[str]:
    """Describes the threads that a fork may need. It waits briefly for those that may become harmless."""
    start = time.monotonic()
    queues = {thread: executor._work_queue for executor in executors for thread in executor._threads}
    while True:
        serving, waited = servers.threads(), time.monotonic() - start
        threads = [each for each in threading.enumerate() if each is not threading.current_thread()]
        threads = [each for each in threads if each not in serving]
        unknown = [each for each in threads if each not in queues and target_name(each) not in RESTARTED]
        senders = [each for each in unknown if target_name(each) == SENTRY_SENDER]
        if unknown != senders:
            # It may be about to serve, or have just answered a request.
            if waited < (limits.THREAD_IDLE_TIMEOUT if serving else limits.THREAD_START_TIMEOUT):
                time.sleep(limits.THREAD_IDLE_POLL_INTERVAL)
                continue
            return [f"the thread {each.name!r}" for each in unknown if each not in senders]
        for sender in senders:
            # In a fork, its queue would wake the lost thread. It sends its events and ends, until there are more.
            vars(sender)["_target"].__self__.kill()
        busy = [each for each in threads if not is_idle(each) or (each in queues and not queues[each].empty())]
        busy += [each for each, is_waiting in serving.items() if not is_waiting]
        states = native_states()
        has_native = len(states) > len(threads) + len(serving) + 1
        # A thread that has been joined can still be exiting. One that sleeps is not.
        may_change = busy or senders or (has_native and (serving or len(states) - states.count("S") > 1))
        if not may_change or waited > limits.THREAD_IDLE_TIMEOUT:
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
