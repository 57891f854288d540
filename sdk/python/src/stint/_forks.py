"""Repairs the state that a fork of a preloaded process inherits or loses, and prevents the fork if there is no repair.

A fork has only the thread that forked, and shares every open descriptor. `_threads` decides which threads it can do
without, and `_preload` handles descriptors and buffers.
"""

import gc
import os
import queue
import random
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from . import _limits as limits
from ._preload import is_connected, resource_tracker
from ._servers import Servers
from ._threads import bound_exit, lost_threads, stop_native_pools

# The random number generators that forks copy, by module and name.
GENERATORS = [("random", "Random"), ("numpy.random", "Generator"), ("numpy.random", "RandomState")]
TIMERS = (signal.ITIMER_REAL, signal.ITIMER_VIRTUAL, signal.ITIMER_PROF)
# The connection pools that work again after they have been emptied, by module and name, and the method for that.
POOLS = {
    ("httpcore", "ConnectionPool"): "close",
    ("redis", "ConnectionPool"): "disconnect",
    ("sqlalchemy.pool", "QueuePool"): "dispose",
    ("urllib3", "PoolManager"): "clear",
}


class Inheritance:
    """The state of a process between its import and its forks."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._executors: list[Any] = []
        self._pool_closers: list[Callable[[], object]] = []
        self._listeners: list[Any] = []
        self._on_sigterm: Any = None
        self._is_preloading = False
        self._bounds_exit = False
        self.servers = Servers()

    @property
    def is_fork(self) -> bool:
        return os.getpid() != self._pid

    def prepare(self) -> None:
        """Runs after the import. Its warnings go to the output of the first job."""
        objects = gc.get_objects()
        self._pool_closers = list(pool_closers(objects))
        self._empty_pools()
        # Threads with a connection may have a long queue to send.
        self._is_preloading, self._bounds_exit = True, not is_connected()
        os.register_at_fork(before=lambda: self.servers.wait_until_idle() if self._is_preloading else None)
        # Not isinstance, which would evaluate the lazy proxies of web frameworks.
        executors = [each for each in objects if issubclass(type(each), ThreadPoolExecutor)]
        # A subclass may initialize its base class late, or never.
        self._executors = [each for each in executors if "_threads" in vars(each)]
        flush_logs()
        self._listeners = [each for each in log_listeners() if isinstance(each.queue, queue.Queue | queue.SimpleQueue)]
        for listener in self._listeners:
            listener.stop()
        self._on_sigterm = signal.getsignal(signal.SIGTERM)
        if has_children() and not resource_tracker():
            print("preload: forks cannot wait for the import's subprocess: create it in the job", file=sys.stderr)
        stop_native_pools()
        for name in sorted(set(copied_generators(objects))):
            print(f"preload: forks draw the same numbers from {name}: create it in the job", file=sys.stderr)

    def before_fork(self) -> list[str]:
        """Closes idle connections, and returns the work of this process that a fork would lose."""
        obstacles = lost_threads(self._executors, self.servers)
        if not obstacles:
            # An exporter's thread may have connected since the last fork.
            self._empty_pools()
        if any(signal.getitimer(timer)[0] for timer in TIMERS):
            obstacles.append("a signal timer")
        return obstacles

    def _empty_pools(self) -> None:
        for close in self._pool_closers:
            with suppress(Exception):
                close()

    def restore(self) -> None:
        """Runs in each process that is to run jobs."""
        self._is_preloading = False
        for listener in self._listeners:
            # Every fork would repeat the records of the threads that keep running in the preloaded process.
            while self.is_fork and not listener.queue.empty():
                listener.queue.get_nowait()
                if isinstance(listener.queue, queue.Queue):
                    listener.queue.task_done()
            listener.start()
        if not self.is_fork:
            if self._bounds_exit:
                bound_exit()
            return
        self.servers.mark_stopped()
        if callable(self._on_sigterm):
            # `_signals` has removed the runner's handler, as from every fork.
            signal.signal(signal.SIGTERM, self._on_sigterm)
        for pool in self._executors:
            # A pool counts its lost threads as idle, and so would start no others.
            pool._threads, pool._work_queue = set(), queue.SimpleQueue()
            pool._idle_semaphore, pool._shutdown_lock = threading.Semaphore(0), threading.Lock()
        numpy = sys.modules.get("numpy.random")
        # `seed(42)` removes the seed sequence. Such a program gets the same numbers without `preload` too.
        if numpy and numpy.mtrand._rand._bit_generator._seed_seq is not None:
            numpy.seed()


def pool_closers(objects: list[Any]) -> Iterator[Callable[[], object]]:
    """Yields the methods that close the idle connections of pools."""
    for (module, name), method in POOLS.items():
        kind = getattr(sys.modules.get(module), name, None)
        for pool in (each for each in objects if kind and issubclass(type(each), kind)):
            # An asynchronous pool can be closed only in its event loop.
            if not getattr(pool, "_is_asyncio", False):
                yield getattr(pool, method)


def has_children() -> bool:
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def copied_generators(objects: list[Any]) -> Iterator[str]:
    # By id, because a metaclass can make a class unhashable.
    classes = {id(getattr(sys.modules.get(module), name, None)): f"{module}.{name}" for module, name in GENERATORS}
    found = {id(each): each for each in objects if id(type(each)) in classes}
    # These generators get a new seed in each fork.
    sequence = getattr(sys.modules.get("tempfile"), "_RandomNameSequence", None)
    temporary_names = [getattr(each, "_rng", None) for each in objects if type(each) is sequence]
    numpy_default = getattr(sys.modules.get("numpy.random.mtrand"), "_rand", None)
    for reseeded in (vars(random)["_inst"], *temporary_names, numpy_default):
        found.pop(id(reseeded), None)
    variables = {
        id(value): f" {module_name}.{name}"
        for module_name, module in list(sys.modules.items())
        if found and type(module) is type(sys)
        for name, value in list(vars(module).items())
        if id(value) in found
    }
    for key, each in found.items():
        yield f"the import's {classes[id(type(each))]}{variables.get(key, '')}"
    if "torch" in sys.modules:
        yield "torch's default generator"


def log_listeners() -> list[Any]:
    """Returns the running instances of `QueueListener`."""
    if not (handlers := sys.modules.get("logging.handlers")):
        return []
    targets: list[Any] = [getattr(thread, "_target", None) for thread in threading.enumerate()]
    return [each.__self__ for each in targets if getattr(each, "__func__", None) is handlers.QueueListener._monitor]


def flush_logs() -> None:
    """Waits for queued log records, which would be lost at exit or appear in the next job's output."""
    end = time.monotonic() + limits.LOG_FLUSH_TIMEOUT
    for listener in log_listeners():
        records = listener.queue
        if isinstance(records, queue.SimpleQueue):
            # This queue does not count the record that is being written.
            listener.stop()
            listener.start()
        while getattr(records, "unfinished_tasks", 0) and time.monotonic() < end:
            time.sleep(limits.LOG_FLUSH_POLL_INTERVAL)
