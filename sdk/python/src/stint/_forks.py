"""Repairs the state that a fork of a preloaded process inherits or loses, and names the state that has no repair.

A fork has only the thread that forked, and shares every open descriptor. `_preload` handles connections and buffers.
"""

import fcntl
import gc
import os
import queue
import random
import signal
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from . import _limits as limits
from ._preload import open_files

SAME_NUMBERS = "draw the same numbers from"
# The classes that do not survive a fork, by module and name, and what forks do with an instance.
HAZARDS = {
    ("random", "Random"): SAME_NUMBERS,
    ("numpy.random", "Generator"): SAME_NUMBERS,
    ("numpy.random", "RandomState"): SAME_NUMBERS,
    ("concurrent.futures.process", "ProcessPoolExecutor"): "share",
    ("multiprocessing.pool", "Pool"): "share",
    ("multiprocessing.queues", "Queue"): "share",
    ("subprocess", "Popen"): "share",
    ("sqlite3", "Connection"): "share",
    ("asyncio", "SelectorEventLoop"): "share",
}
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
        self._pools: list[Any] = []
        self._listeners: list[Any] = []

    @property
    def is_fork(self) -> bool:
        return os.getpid() != self._pid

    def prepare(self) -> None:
        """Runs after the import. Its warnings go to the output of the first job."""
        empty_pools(gc.get_objects())
        objects = gc.get_objects()
        # Not isinstance, which would evaluate the lazy proxies of web frameworks.
        pools = [each for each in objects if issubclass(type(each), ThreadPoolExecutor)]
        # A subclass may initialize its base class late, or never.
        self._pools = [pool for pool in pools if "_threads" in vars(pool)]
        flush_logs()
        self._listeners = [each for each in log_listeners() if isinstance(each.queue, queue.Queue | queue.SimpleQueue)]
        for listener in self._listeners:
            listener.stop()
        repaired = {threading.current_thread(), *(thread for pool in self._pools for thread in pool._threads)}
        lost = [thread.name for thread in threading.enumerate() if thread not in repaired]
        problems = [f"lose the import's thread {name!r}, unless its library restarts it" for name in lost]
        if signal.getitimer(signal.ITIMER_REAL)[0]:
            problems.append("lose the import's SIGALRM timer")
        for problem in sorted({*problems, *find_hazards(objects)}):
            print(f"preload: forks {problem}: create it in the job", file=sys.stderr)

    def restore(self) -> None:
        """Runs in each process that is to run jobs."""
        for listener in self._listeners:
            # Every fork would repeat the records of the threads that keep running in the preloaded process.
            while self.is_fork and not listener.queue.empty():
                listener.queue.get_nowait()
                if isinstance(listener.queue, queue.Queue):
                    listener.queue.task_done()
            listener.start()
        if not self.is_fork:
            return
        for pool in self._pools:
            # A pool counts its lost threads as idle, and so would start no others.
            pool._threads, pool._work_queue = set(), queue.SimpleQueue()
            pool._idle_semaphore, pool._shutdown_lock = threading.Semaphore(0), threading.Lock()
        numpy = sys.modules.get("numpy.random")
        # `seed(42)` removes the seed sequence. Such a program gets the same numbers without `preload` too.
        if numpy and numpy.mtrand._rand._bit_generator._seed_seq is not None:
            numpy.seed()
        separate_read_positions()


def empty_pools(objects: list[Any]) -> None:
    """Closes idle connections. A process that still has one afterwards does not fork."""
    for (module, name), method in POOLS.items():
        kind = getattr(sys.modules.get(module), name, None)
        for pool in (each for each in objects if kind and issubclass(type(each), kind)):
            # An asynchronous pool can be closed only in its event loop.
            if not getattr(pool, "_is_asyncio", False):
                with suppress(Exception):
                    getattr(pool, method)()


def find_hazards(objects: list[Any]) -> Iterator[str]:
    # By id, because a metaclass can make a class unhashable.
    classes = {id(getattr(sys.modules.get(module), name, None)): (module, name) for module, name in HAZARDS}
    found = {id(each): each for each in objects if id(type(each)) in classes and is_open(each)}
    # These generators get a new seed in each fork.
    temporary_names = getattr(sys.modules.get("tempfile"), "_name_sequence", None)
    numpy_default = getattr(sys.modules.get("numpy.random.mtrand"), "_rand", None)
    for reseeded in (vars(random)["_inst"], getattr(temporary_names, "_rng", None), numpy_default):
        found.pop(id(reseeded), None)
    variables = {
        id(value): f" {module_name}.{name}"
        for module_name, module in list(sys.modules.items())
        if found and type(module) is type(sys)
        for name, value in list(vars(module).items())
        if id(value) in found
    }
    for key, each in found.items():
        kind = classes[id(type(each))]
        yield f"{HAZARDS[kind]} the import's {'.'.join(kind)}{variables.get(key, '')}"
    if "torch" in sys.modules:
        yield f"{SAME_NUMBERS} torch's default generator"


def is_open(resource: Any) -> bool:
    try:
        # A closed SQLite connection raises here.
        getattr(resource, "total_changes", None)
    except Exception:
        return False
    return getattr(resource, "returncode", None) is None and not getattr(resource, "_closed", False)


def separate_read_positions() -> None:
    """Reopens the files that are open for reading, because a read in one fork would move the position in all."""
    for fd in open_files():
        path = f"/proc/self/fd/{fd}"
        with suppress(OSError):
            if os.path.isfile(path) and fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY:
                with open(path, "rb", buffering=0) as own:
                    own.seek(os.lseek(fd, 0, os.SEEK_CUR))
                    os.dup2(own.fileno(), fd, inheritable=os.get_inheritable(fd))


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
