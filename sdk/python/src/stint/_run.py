"""The process that runs functions on a worker: for one job, or with `reuse` for many in sequence."""

import asyncio
import contextvars
import inspect
import io
import json
import logging
import os
import sys
import time
from collections.abc import Callable
from contextlib import nullcontext
from pathlib import Path
from typing import NoReturn

from . import _frameworks, _hooks
from . import _limits as limits
from ._control import EXITED_EARLY, NoRetry, describe, directive, expecting_return, leaves
from ._forks import Inheritance, flush_logs
from ._leftovers import Leftovers, prepare_exit
from ._preload import preload
from ._program import Application, Program
from ._settings import Defaults
from ._shared import route_output, serve_shared
from ._signals import exit_on_sigterm, print_stacks_on_sigterm
from ._values import set_variables


def serve(target: Program) -> int:
    """Runs the jobs that the worker sends, and returns the exit code of the last."""
    exit_on_sigterm()
    if is_shared := bool(os.environ.pop("STINT_CONCURRENCY", "")):
        route_output()
    elif isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    show_logging()
    add_to_path(is_first=isinstance(target, Application))
    if is_shared:
        return serve_shared(target)
    inheritance, directory = Inheritance(), os.getcwd()
    is_described = bool(os.environ.pop("STINT_DESCRIBE", ""))

    def load() -> bytes:
        target.load()
        return f"{json.dumps(target.describe())}\n".encode() if is_described else b""

    def load_for_forks() -> bytes:
        description = load()
        inheritance.prepare()
        return description

    try:
        if is_described and "STINT_PRELOAD" not in os.environ:
            with take_socket() as worker:
                worker.write(load())
            return 0
        preload(load_for_forks, inheritance.before_fork, inheritance.servers.is_served)
        if inheritance.is_fork and target.unknown_arguments(os.environ):
            # The preloaded process outlives a failed job, so its forks would never see the code that has arrived since.
            os.chdir(directory)
            os.execv(sys.executable, sys.orig_argv)
        inheritance.restore()
    except Exception as error:
        return report_failure(error)
    # A forked process has its own token, and cannot use its parent's connections.
    Defaults.version += 1
    try:
        return run_jobs(target)
    finally:
        flush_logs()


def add_to_path(*, is_first: bool) -> None:
    """Adds the programs of this interpreter's environment. Outside an application, they hide no others."""
    own, path = os.path.dirname(sys.executable), os.get_exec_path()
    if own not in path:
        os.environ["PATH"] = os.pathsep.join([own, *path] if is_first else [*path, own])


def run_jobs(target: Program) -> int:
    """Runs the job that the environment describes and, in a reused process, the following ones."""
    worker = take_socket() if os.environ.pop("STINT_REUSE", "") else None
    is_awaited = os.environ.pop("STINT_READY", "")
    # All jobs share one event loop, so that module state such as a connection pool stays usable.
    with asyncio.Runner() as runner:
        try:
            process = Process(target, runner, is_reused=worker is not None)
        except Exception as error:
            return report_failure(error)
        if worker and is_awaited:
            worker.write(b"ready\n")
            worker.flush()
            answer = worker.readline()
            if answer != b"\n" and not (answer and process.next_job(worker, b"skip")):
                return 1
        print_stacks_on_sigterm()
        process.fail_early_exits()
        while True:
            code, is_intact, result = 0, True, b""
            try:
                result = process.run_job()
            except (Exception, asyncio.CancelledError) as error:
                # Exit after an unexpected failure, so that the next job does not inherit broken state.
                code, is_intact = report_failure(error, process.policy), all(map(directive, leaves(error)))
            if process.leftovers and (work := process.leftovers.find(runner)):
                prepare_exit(work, code)
                return code
            paused_at = time.monotonic()
            reply = b"%d=%s" % (code, result) if result else b"%d" % code
            if not is_intact or worker is None or not process.next_job(worker, reply):
                return code
            if process.uses_event_loop and time.monotonic() - paused_at > limits.WAKE_PAUSE_MIN:
                runner.run(catch_up())


async def catch_up() -> None:
    """Lets connection pools see the timers that expired and the sockets that closed while the process was stopped."""
    for _ in range(limits.WAKE_TURNS):
        await asyncio.sleep(0)


def show_logging() -> None:
    """Prints records from INFO upward. It adds no handler, so that the program's own `basicConfig` still works."""
    logging.lastResort = logging.StreamHandler()
    logging.lastResort.setFormatter(logging.Formatter(logging.BASIC_FORMAT))
    logging.getLogger().setLevel(logging.INFO)


class Process:
    """A program, and the state of the process right after its import. Every job starts from that state."""

    def __init__(self, target: Program, runner: asyncio.Runner, *, is_reused: bool) -> None:
        self._target, self._runner = target, runner
        modules = {each.function.__module__ for each in target.load()}
        self._directory, self._context = os.getcwd(), contextvars.copy_context()
        self.leftovers = Leftovers(modules) if is_reused else None
        self.uses_event_loop = False
        self.policy: _hooks.Policy | None = None
        self._is_in_function = False
        # The variables of the current job. A dictionary is many times faster than `os.environ`.
        self._variables = dict(os.environ)

    def fail_early_exits(self) -> None:
        """Keeps `os._exit(0)` in a function from passing for its success."""
        original, pid = os._exit, os.getpid()

        def exit(status: int) -> NoReturn:
            is_early = status == 0 and self._is_in_function and os.getpid() == pid
            original(report_failure(NoRetry(EXITED_EARLY)) if is_early else status)

        os._exit = exit

    def run_job(self) -> bytes:
        """Runs the current job. Returns its result if that belongs in the reply, and otherwise writes the file."""
        self.policy = None
        variables = with_large_values(self._variables)
        function = self._target.function(variables)
        signature, context = function.signature, self._context.copy()
        environment = self._target.environment(variables)
        os.chdir(self._directory)
        run = _hooks.Run._from_variables(variables, signature.received(environment))
        self.policy = policy = function._policy
        with _frameworks.around_job(), _hooks.applied(run, context, policy):
            arguments = self._target.arguments(function, variables, environment)
            with self.leftovers.recording() if self.leftovers else nullcontext(), expecting_return():
                value = self._call(function.function, arguments, context)
            if policy.ignores_result:
                return b""
            result = signature.encode_result(value)
        # A function may write the file itself.
        has_file = os.access(variables["STINT_RESULT"], os.F_OK) and os.path.getsize(variables["STINT_RESULT"]) > 0
        start = f"::stint-encoding {result.encoding}\t" if "STINT_PROTOCOL" in variables else ""
        data = f"{start}{'' if value is None else result}".encode()
        if value is None and (has_file or not data):
            return b""
        if not has_file and self._fits_reply(data):
            return data
        with open(variables["STINT_RESULT"], "wb") as file:
            file.write(data)
        return b""

    def _call(
        self, function: Callable[..., object], arguments: dict[str, object], context: contextvars.Context
    ) -> object:
        self._is_in_function = True
        try:
            value = context.run(function, **arguments)
            if inspect.iscoroutine(value):
                self.uses_event_loop = True
                value = self._runner.run(value, context=context)
            return value
        finally:
            self._is_in_function = False

    def _fits_reply(self, result: bytes) -> bool:
        # After leftover work, the process may exit instead of replying.
        will_reply = self.leftovers is not None and not self.leftovers.first_pending()
        fits = len(result) <= int(self._variables.get("STINT_INLINE_RESULT_BYTES", 0)) and b"\n" not in result
        return will_reply and fits

    def next_job(self, worker: io.BufferedRWPair, reply: bytes) -> bool:
        """Reports the job's outcome and loads the next job's environment. Returns False if there is no next job."""
        flush_logs()
        sys.stdout.flush()
        sys.stderr.flush()
        worker.write(reply + b"\n")
        worker.flush()
        if not (line := worker.readline()):
            return False
        known = self._variables
        changes = {name: value for name, value in json.loads(line.decode()).items() if known.get(name) != value}
        set_variables(changes)
        self._variables |= changes
        if None in changes.values():
            self._variables = {name: value for name, value in self._variables.items() if value is not None}
        if "STINT_TOKEN" in self._variables:
            Defaults.version += 1
        return True


def with_large_values(variables: dict[str, str]) -> dict[str, str]:
    """Adds the parameters that are in a file. In the environment, they would keep a job from starting programs."""
    path = variables.get("STINT_VARIABLES_FILE")
    return variables | json.loads(Path(path).read_bytes()) if path else variables


def report_failure(error: BaseException, policy: _hooks.Policy | None = None) -> int:
    """Writes the reason to the output and the result file, and returns the exit code."""
    sys.stderr.write(text := describe(error))
    if result := os.environ.get("STINT_RESULT"):
        Path(result).write_text(_hooks.failure_result(error, text, policy), encoding="utf-8")
    return 1


def take_socket() -> io.BufferedRWPair:
    """Takes the worker's socket off standard input, so that the function and its children cannot read it."""
    connection = io.FileIO(os.dup(0), "r+")
    os.set_blocking(connection.fileno(), True)
    with open(os.devnull) as devnull:
        os.dup2(devnull.fileno(), 0)
    return io.BufferedRWPair(connection, connection)
