"""The process that runs a function on a worker: for one job, or with `reuse` for many in sequence."""

import asyncio
import importlib
import inspect
import io
import json
import os
import signal
import socket
import sys
import traceback
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import _limits as limits
from ._function import Function
from ._signature import variable_name


@dataclass(frozen=True)
class Target:
    """The function to run, as `MODULE:FUNCTION`. A step that gathers results also lists its arguments."""

    name: str
    plain: Sequence[str]
    gathered: Sequence[str]

    def environment(self) -> Mapping[str, str]:
        if not self.gathered:
            return os.environ
        # Such a step also gets the parameters of its run, which must not replace the function's defaults.
        given = {name: os.environ[name] for name in map(variable_name, [*self.plain, *self.gathered])}
        for name in map(variable_name, self.gathered):
            given[name] = Path(given[name]).read_text(encoding="utf-8")
        return given


def serve(target: Target) -> int:
    """Runs the jobs that the worker sends, and returns the exit code of the last."""
    # By default, SIGTERM would kill Python without running its `finally` blocks.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    worker = take_socket() if os.environ.pop("STINT_REUSE", "") else None
    # All jobs share one event loop, so that module state such as a connection pool stays usable.
    with asyncio.Runner() as runner:
        while True:
            code = run_job(target, runner)
            # Exit after a failure, so that the next job does not inherit broken state.
            if code or worker is None or not next_job(worker):
                return code


def run_job(target: Target, runner: asyncio.Runner) -> int:
    result = Path(os.environ["STINT_RESULT"])
    try:
        function = find(target.name)
        value = function.function(**function.signature.arguments(target.environment()))
        if inspect.iscoroutine(value):
            value = runner.run(value)
        data = function.signature.result.encode(value)
    except (Exception, asyncio.CancelledError) as error:
        inner_traceback = error.__traceback__ and error.__traceback__.tb_next
        text = "".join(traceback.format_exception(type(error), error, inner_traceback))
        sys.stderr.write(text)
        result.write_text(truncate(text), encoding="utf-8")
        return 1
    if value is not None:
        result.write_bytes(data)
    return 0


def find(target: str) -> Function[..., Any, Any]:
    module, _, name = target.partition(":")
    function = getattr(importlib.import_module(module), name, None)
    if not isinstance(function, Function):
        raise LookupError(f"{module} on this worker has no @stint.job {name!r}: deploy the code that was declared")
    return function


def truncate(text: str) -> str:
    data, half = text.encode(errors="backslashreplace"), limits.TRACEBACK_BYTES_MAX // 2
    if len(data) > 2 * half:
        data = data[:half] + b"\n[...] see the job's output for the full traceback\n" + data[-half:]
    return data.decode(errors="ignore")


def take_socket() -> io.BufferedRWPair:
    """Takes the worker's socket off standard input, so that the function and its children cannot read it."""
    with socket.socket(fileno=os.dup(0)) as connection, open(os.devnull) as devnull:
        os.dup2(devnull.fileno(), 0)
        connection.setblocking(True)
        return connection.makefile("rwb")


def next_job(worker: io.BufferedRWPair) -> bool:
    """Reports success and loads the next job's environment. Returns False if there is no next job."""
    sys.stdout.flush()
    sys.stderr.flush()
    worker.write(b"0\n")
    worker.flush()
    if not (line := worker.readline()):
        return False
    for name, value in json.loads(line).items():
        if value is None:
            os.environ.pop(name, None)
        else:
            os.environ[name] = value
    return True
