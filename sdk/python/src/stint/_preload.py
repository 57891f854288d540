"""Imports a job's code once, and forks a process for each concurrent job (`preload = true`).

Each request forks twice. The child executes the worker's guardian, so that the grandchild, which runs the job, has a
guardian as its parent like any other run. The protocol is in docs/reference/runs.md.

Jobs that shared a connection would read each other's replies. A fork therefore inherits only the descriptors that are
known to be safe. After a refusal, the worker starts the job in a process that imports the code itself.

This module imports only the standard library, because the worker's tests run it without the package.
"""

import atexit
import codecs
import errno
import fcntl
import gc
import io
import json
import os
import re
import signal
import socket
import stat
import sys
import weakref
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import IO, Any, NamedTuple

PR_SET_PDEATHSIG = 1
# The worker's argument for the guardian is a short hash.
ARGUMENT_BYTES_MAX = 256
# The worker reads the job's output only after a refusal, so its explanation must fit in the pipe.
OBSTACLES_NAMED_MAX = 8
BUFFERED_TYPES = (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)
# The devices without state: null, zero, full, random and urandom.
STATELESS_DEVICES = {os.makedev(1, minor) for minor in (3, 5, 7, 8, 9)}
FILE_MODE = os.O_ACCMODE | os.O_APPEND
# The modes in which a file can be opened again for each fork, without one job changing another's data.
SEPARABLE_MODES = (os.O_RDONLY, os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_APPEND)
# Linux gives a socket that sends without `bind` a port from here upward, by default.
EPHEMERAL_PORT_MIN = 32768
# The largest of the following options is a `timeval`.
OPTION_BYTES_MAX = 16
# The options that a fork's own UDP socket takes over.
SENDER_OPTIONS = {
    socket.SOL_SOCKET: (socket.SO_BROADCAST, socket.SO_RCVTIMEO, socket.SO_SNDTIMEO),
    socket.IPPROTO_IP: (socket.IP_TOS, socket.IP_MULTICAST_IF, socket.IP_MULTICAST_TTL, socket.IP_MULTICAST_LOOP),
}


class Request(NamedTuple):
    """The descriptors that the worker sends for one process."""

    control: int
    guardian: int
    stdout: int
    stderr: int
    stdin: int


def preload(
    load: Callable[[], bytes | None],
    before_fork: Callable[[], list[str]] = list,
    is_served: Callable[[socket.socket], bool] = lambda _: False,
) -> None:
    """Calls `load` if the worker asks for that, and sends its result. Returns in each process that runs a job.

    `before_fork` returns the further obstacles to a fork, such as threads. `is_served` finds the sockets that stay with
    a server in this process.
    """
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
        if not Preloaded(worker, null.fileno(), before_fork, is_served).serve() and reuse:
            os.environ["STINT_REUSE"] = reuse
        if "STINT_REUSE" not in os.environ:
            os.dup2(null.fileno(), 0)


class Preloaded:
    """The process that has imported the code."""

    def __init__(
        self,
        worker: socket.socket,
        null: int,
        before_fork: Callable[[], list[str]],
        is_served: Callable[[socket.socket], bool],
    ) -> None:
        self._worker, self._null, self._before_fork, self._is_served = worker, null, before_fork, is_served
        self._obstacles: list[str] = []
        self._die_with_parent = parent_death_signal()
        files = open_files()
        # A logging handler may have opened /dev/stdout. Each copy must follow its stream to the job's own pipe.
        self._copies = {fd: stream for stream in (2, 1) for fd in files if os.path.samestat(files[fd], files[stream])}

    def serve(self) -> bool:
        """Returns True in each forked process, or False in this one if the worker wants no forks."""
        flush()
        first_output = os.dup(1), os.dup(2)
        self._redirect(self._null, self._null)
        # A collection writes to every object that it visits, which would copy the shared pages.
        gc.freeze()
        # The kernel then reaps the guardians.
        on_child = signal.signal(signal.SIGCHLD, signal.SIG_IGN)
        self._worker.setblocking(True)
        self._worker.sendall(b"preloaded\n")
        if request := self._fork_on_request({0, self._worker.fileno(), *first_output, *self._copies}):
            self._become_job(request)
        else:
            os.dup2(self._worker.fileno(), 0)
            self._redirect(*first_output)
        signal.signal(signal.SIGCHLD, on_child or signal.SIG_DFL)
        close(*first_output)
        return request is not None

    def _fork_on_request(self, own: set[int]) -> Request | None:
        while True:
            data, fds, _, _ = socket.recv_fds(self._worker, 1, len(Request._fields))
            if not data:
                sys.exit(0)
            if data == b"\n":
                return None
            flush()
            # After a failure, the worker sees the descriptors close and starts the job without a fork.
            with suppress(OSError):
                if len(fds) == len(Request._fields) and self._fork(request := Request(*fds), {*own, *fds}):
                    return request
            close(*fds)

    def _fork(self, request: Request, own: set[int]) -> bool:
        """Returns True in a new child that can get no other job's replies, and False in this process."""
        # The worker gives this process up after a refusal, so its other requests need not wait for a check.
        self._obstacles = self._obstacles or [*self._before_fork(), *shared_descriptors(own, self._is_served)]
        if refuse(request, self._obstacles) or os.fork():
            return False
        try:
            # Only the child's check is final: a thread, a signal handler or a fork handler may have connected since.
            if refuse(request, list(shared_descriptors(own, self._is_served))):
                os._exit(1)
            separate_files(own)
            separate_sockets(own, self._is_served)
        except BaseException:
            os._exit(1)
        return True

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


def refuse(request: Request, obstacles: list[str]) -> bool:
    """Returns whether there are obstacles to a fork, and names them in the job's output."""
    if obstacles:
        named = ", ".join(sorted(set(obstacles))[:OBSTACLES_NAMED_MAX])
        text = f"preload: not forking: the import has left {named}, so each process repeats the import\n"
        os.write(request.stderr, text.encode(errors="backslashreplace"))
    return bool(obstacles)


def shared_descriptors(own: set[int], is_served: Callable[[socket.socket], bool]) -> Iterator[str]:
    """Describes the descriptors through which one fork could read another's replies or damage its data."""
    for fd, found in open_files().items():
        if fd in own or fd == resource_tracker():
            continue
        try:
            if stat.S_ISSOCK(found.st_mode):
                with borrowed(fd) as each:
                    if not is_served(each) and not is_sender(each):
                        yield f"a connection to {address}" if (address := peer(each)) else "a socket"
            elif not is_safe_file(fd, found):
                yield f"{os.readlink(f'/proc/self/fd/{fd}')} open"
        except OSError as error:
            # A server's thread may have closed the descriptor since.
            if error.errno not in (errno.EBADF, errno.ENOTSOCK, errno.ENOENT):
                raise


def resource_tracker() -> int | None:
    """Returns the pipe to the process that deletes the locks and memory of `multiprocessing`. It sends no replies."""
    tracker = getattr(sys.modules.get("multiprocessing.resource_tracker"), "_resource_tracker", None)
    return getattr(tracker, "_fd", None)


def is_safe_file(fd: int, found: os.stat_result) -> bool:
    if not is_file(found):
        return stat.S_ISCHR(found.st_mode) and found.st_rdev in STATELESS_DEVICES
    if file_mode(fd) != os.O_RDWR:
        return True
    # The shared memory of `multiprocessing`. Other mapped files may belong to a database.
    with open("/proc/self/maps", "rb") as maps:
        return bool(re.search(rb" rw.s \S+ \S+ %d +(/dev/shm/|.*/pym-)" % found.st_ino, maps.read()))


def is_sender(each: socket.socket) -> bool:
    """Returns whether a socket sends datagrams from no address of the program's choice."""
    if each.type != socket.SOCK_DGRAM:
        return False
    if each.family == socket.AF_UNIX:
        return not each.getsockname() and peer(each) != ""
    if each.family not in (socket.AF_INET, socket.AF_INET6):
        return False
    host, port, *_ = each.getsockname()
    return (not port or port >= EPHEMERAL_PORT_MIN) and (host in ("0.0.0.0", "::") or bool(peer(each)))


def separate_sockets(own: set[int], is_served: Callable[[socket.socket], bool]) -> None:
    """Gives up the sockets of servers, and replaces each UDP socket, in case it does get replies."""
    for fd, found in open_files().items():
        if fd in own or not stat.S_ISSOCK(found.st_mode):
            continue
        with borrowed(fd) as old, socket.socket(old.family, old.type) as new:
            if not is_served(old):
                if old.family == socket.AF_UNIX:
                    continue
                for level, options in SENDER_OPTIONS.items():
                    for option in options:
                        new.setsockopt(level, option, old.getsockopt(level, option, OPTION_BYTES_MAX))
                if address := peer(old):
                    new.connect(address)
            os.set_blocking(new.fileno(), os.get_blocking(fd))
            os.dup2(new.fileno(), fd, inheritable=os.get_inheritable(fd))


def separate_files(own: set[int]) -> None:
    """Opens the files again, because forks would share the position and the `flock` of each.

    A file in write mode keeps the shared position, so that no job overwrites another's lines, until a job locks it.
    """
    files = {fd: found for fd, found in open_files().items() if fd not in own and is_file(found)}
    written = {fd: found for fd, found in files.items() if file_mode(fd) == os.O_WRONLY}
    for fd in files:
        if file_mode(fd) in SEPARABLE_MODES:
            reopen(fd, file_mode(fd))

    def before_lock(event: str, arguments: tuple[Any, ...]) -> None:
        found = written.pop(arguments[0], None) if event == "fcntl.flock" else None
        if found and os.path.samestat(found, os.fstat(fd := arguments[0])):
            reopen(fd, file_mode(fd) | os.O_APPEND)

    if written:
        sys.addaudithook(before_lock)


def reopen(fd: int, mode: int) -> None:
    copy = os.open(f"/proc/self/fd/{fd}", mode)
    os.lseek(copy, os.lseek(fd, 0, os.SEEK_CUR), os.SEEK_SET)
    os.dup2(copy, fd, inheritable=os.get_inheritable(fd))
    os.close(copy)


def file_mode(fd: int) -> int:
    return fcntl.fcntl(fd, fcntl.F_GETFL) & FILE_MODE


def is_file(found: os.stat_result) -> bool:
    return stat.S_ISREG(found.st_mode) or stat.S_ISDIR(found.st_mode)


def is_connected() -> bool:
    """Returns whether this process has a stream connection to an address."""
    for fd in open_files():
        with suppress(OSError), borrowed(fd) as each:
            if each.type == socket.SOCK_STREAM and peer(each):
                return True
    return False


def peer(each: socket.socket) -> Any:
    """Returns the address that a socket is connected to. That of a socket pair is empty."""
    try:
        return each.getpeername()
    except OSError:
        return None


@contextmanager
def borrowed(fd: int) -> Iterator[socket.socket]:
    is_blocking, copy = os.get_blocking(fd), os.dup(fd)
    try:
        each = socket.socket(fileno=copy)
    except OSError:
        os.close(copy)
        raise
    with each:
        # With a default timeout, Python makes every socket that it wraps non-blocking.
        os.set_blocking(copy, is_blocking)
        yield each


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
