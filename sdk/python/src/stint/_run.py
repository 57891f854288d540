"""The process of a function on a worker: one job, or with `reuse` one after the other."""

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
from pathlib import Path
from typing import Any

from . import _limits as limits
from ._function import Function


def serve(target: str) -> int:
    """Does the jobs that the worker hands over, and returns the exit code of the last."""
    # Python would die of a cancellation without running its `finally` blocks.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(line_buffering=True)
    worker = take_socket() if os.environ.pop("STINT_REUSE", "") else None
    # One loop for all jobs, so that what a module keeps, such as a pool of connections, stays usable.
    with asyncio.Runner() as runner:
        while True:
            code = do(target, runner)
            # What a failed job has left in memory is not for the next one.
            if code or worker is None or not take_next(worker):
                return code


def do(target: str, runner: asyncio.Runner) -> int:
    result = Path(os.environ["STINT_RESULT"])
    try:
        function = find(target)
        value = function.function(**function.signature.arguments(os.environ))
        if inspect.iscoroutine(value):
            value = runner.run(value)
        data = function.signature.result.encode(value)
    except (Exception, asyncio.CancelledError) as error:
        below = error.__traceback__ and error.__traceback__.tb_next
        text = "".join(traceback.format_exception(type(error), error, below))
        sys.stderr.write(text)
        result.write_text(shortened(text), encoding="utf-8")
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


def shortened(text: str) -> str:
    data, half = text.encode(errors="backslashreplace"), limits.TRACEBACK_BYTES_MAX // 2
    if len(data) > 2 * half:
        data = data[:half] + b"\n[...] the output of the job has all of it\n" + data[-half:]
    return data.decode(errors="ignore")


def take_socket() -> io.BufferedRWPair:
    """The worker speaks on standard input, which the function and its children must not read."""
    with socket.socket(fileno=os.dup(0)) as connection, open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
        connection.setblocking(True)
        return connection.makefile("rwb")


def take_next(worker: io.BufferedRWPair) -> bool:
    """Says that the job is done, and takes on the variables of the next one, if there is one."""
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
