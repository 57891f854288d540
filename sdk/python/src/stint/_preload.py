"""Imports a job's code once, and forks a process for each concurrent job (`preload = true`).

Each request forks twice. The child executes the worker's guardian, so that the grandchild, which runs the job, has a
guardian as its parent like any other run. The protocol is in docs/reference/runs.md.

This module imports only the standard library, because the worker's tests run it without the package.
"""

import atexit
import codecs
import gc
import io
import json
import os
import signal
import socket
import stat
import sys
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import IO, Any, NamedTuple

PR_SET_PDEATHSIG = 1
# The worker's argument for the guardian is a short hash.
ARGUMENT_BYTES_MAX = 256
BUFFERED_TYPES = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)


class Request(NamedTuple):
    """The descriptors that the worker sends for one process."""

    control: int
    guardian: int
    stdout: int
    stderr: int
    stdin: int


def preload(load: Callable[[], bytes | None]) -> None:
    """Calls `load` if the worker asks for that, and sends its result. Returns in each process that runs a job."""
    if not os.environ.pop("STINT_PRELOAD", ""):
        return
    reuse = os.environ.pop("STINT_REUSE", None)
    with socket.socket(fileno=os.dup(0)) as worker, open(os.devnull, "r+b") as null:
        os.dup2(null.fileno(), 0)
        files: weakref.WeakSet[IO[Any]] = weakref.WeakSet()
        # Python does not close the files of frozen modules at exit. This hook runs after those of the application.
        atexit.register(flush_files, files)
        if description := load():
            worker.setblocking(True)
            worker.sendall(description)
        # Otherwise every fork would write the import's buffers again, and import this codec for its first connection.
        flush_files(files)
        codecs.lookup("idna")
        if not Preloaded(worker, null.fileno()).serve() and reuse:
            os.environ["STINT_REUSE"] = reuse
        if "STINT_REUSE" not in os.environ:
            os.dup2(null.fileno(), 0)


class Preloaded:
    """The process that has imported the code."""

    def __init__(self, worker: socket.socket, null: int) -> None:
        self._worker, self._null = worker, null
        self._die_with_parent = parent_death_signal()
        files = open_files()
        # A logging handler may have opened /dev/stdout. Each copy must follow its stream to the job's own pipe.
        self._copies = {fd: stream for stream in (2, 1) for fd in files if os.path.samestat(files[fd], files[stream])}
        self._connections = [fd for fd, found in files.items() if stat.S_ISSOCK(found.st_mode) and peer(fd)]

    def serve(self) -> bool:
        """Returns True in each forked process, or False in this one if the worker wants no forks."""
        for fd in self._connections:
            print(
                f"preload: not forking, because the import is connected to {peer(fd)}: connect in the job",
                file=sys.stderr,
            )
        flush()
        first_output = os.dup(1), os.dup(2)
        self._redirect(self._null, self._null)
        # A collection writes to every object that it visits, which would copy the shared pages.
        gc.freeze()
        # The kernel then reaps the guardians.
        on_child = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        self._worker.setblocking(True)
        self._worker.sendall(b"preloaded\n")
        if request := self._fork_on_request():
            self._become_job(request)
        else:
            os.dup2(self._worker.fileno(), 0)
            self._redirect(*first_output)
        signal.signal(signal.SIGCHLD, on_child or signal.SIG_DFL)
        close(*first_output)
        return request is not None

    def _fork_on_request(self) -> Request | None:
        while True:
            data, fds, _, _ = socket.recv_fds(self._worker, 1, len(Request._fields))
            if not data:
                sys.exit(0)
            if data == b"\n":
                return None
            flush()
            # After a failure, the worker sees the descriptors close and starts the job without a fork.
            with suppress(OSError):
                # Jobs that shared a connection would read each other's replies.
                if len(fds) == len(Request._fields) and not self._connections and os.fork() == 0:
                    return Request(*fds)
            close(*fds)

    def _become_job(self, request: Request) -> None:
        try:
            fork_under_guardian(request)
            self._die_with_parent()
            os.dup2(request.stdin, 0)
            self._redirect(request.stdout, request.stderr)
            close(*request)
            # The worker sends the job only once the guardian is ready.
            with open(0, "rb", closefd=False) as worker:
                variables: dict[str, str | None] = json.loads(worker.readline())
        except BaseException:
            # No job has started here, so the application's exit hooks must not run.
            os._exit(1)
        for name, value in variables.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value

    def _redirect(self, stdout: int, stderr: int) -> None:
        for fd, stream in self._copies.items():
            os.dup2(stdout if stream == 1 else stderr, fd, inheritable=fd <= 2)


def fork_under_guardian(request: Request) -> None:
    """Returns in a new child, and replaces this process with the child's guardian."""
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    os.setsid()
    # The worker learns this process's id from the kernel, and answers after moving it to the job's cgroup.
    os.write(request.control, b"\n")
    if not (argument := os.read(request.control, ARGUMENT_BYTES_MAX)):
        raise EOFError
    if child := os.fork():
        os.dup2(request.control, 0)
        os.execve(request.guardian, ["run-guardian", argument.decode(), str(child)], {})


def parent_death_signal() -> Callable[[], object]:
    """Returns a function that makes the kernel kill the calling process when its parent dies."""
    # Only a process that preloads should pay for this import.
    import ctypes

    prctl = ctypes.CDLL(None).prctl
    return lambda: prctl(PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))


def open_files() -> dict[int, os.stat_result]:
    files = {}
    for fd in map(int, os.listdir("/proc/self/fd")):
        # The descriptor of the listing is closed by now.
        with suppress(OSError):
            files[fd] = os.fstat(fd)
    return files


def peer(fd: int) -> object:
    """Returns the address that a stream socket is connected to. One of a socket pair has none."""
    is_blocking = os.get_blocking(fd)
    try:
        with socket.socket(fileno=os.dup(fd)) as connection:
            return connection.getpeername() if connection.type == socket.SOCK_STREAM else None
    except OSError:
        return None
    finally:
        # With a default timeout, Python makes every socket that it wraps non-blocking.
        os.set_blocking(fd, is_blocking)


def flush_files(files: weakref.WeakSet[IO[Any]]) -> None:
    """Adds the buffered files that are not frozen to `files`, and flushes all of them."""
    files.update(each for each in gc.get_objects() if type(each) in BUFFERED_TYPES)
    for file in files:
        with suppress(OSError, ValueError):
            if file.writable():
                file.flush()


def flush() -> None:
    sys.stdout.flush()
    sys.stderr.flush()


def close(*fds: int) -> None:
    for fd in fds:
        os.close(fd)
