"""Plays the worker for a warm process, to check which results it sends in its reply and which it writes to the file.

    replies.py NAME=COMMAND...

The commands are the TypeScript and Go drivers. suite.py checks that a caller gets the same results either way.
"""

import json
import os
import shlex
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from cluster import TIMEOUT, equal

# The worker's value of STINT_INLINE_RESULT_BYTES.
LIMIT = 4352
ENCODED = b'::stint-encoding {"type":"any"}\t'


@dataclass(frozen=True)
class Case:
    parameters: dict[str, str]
    data: bytes
    is_inline: bool


def raw(data: bytes, *, is_inline: bool) -> Case:
    return Case({"the-mode": "bytes", "value": data.hex()}, data, is_inline)


def text(value: str, *, is_inline: bool) -> Case:
    return Case(
        {"the-mode": "text", "value": value}, ENCODED + json.dumps(value, ensure_ascii=False).encode(), is_inline
    )


RESULTS = [
    text("grüße = 🙂", is_inline=True),
    text("two\nlines", is_inline=True),
    text("", is_inline=True),
    text("x" * (LIMIT - len(ENCODED) - 2), is_inline=True),
    text("x" * (LIMIT - len(ENCODED) - 1), is_inline=False),
    raw(b"", is_inline=True),
    raw("\ufeff a=\0\t\r".encode(), is_inline=True),
    raw(b"two\nlines", is_inline=False),
    raw(b"line\n", is_inline=False),
    raw(b"\xff\xfe", is_inline=False),
    raw("ü".encode() * (LIMIT // 2), is_inline=True),
    raw("ü".encode() * (LIMIT // 2) + b"x", is_inline=False),
    Case({"the-mode": "nothing"}, b"", is_inline=True),
    Case({"the-mode": "nothing", "file": "its own"}, b"its own", is_inline=False),
]


@dataclass(frozen=True)
class Outcome:
    reply: bytes
    """The line on the socket, which is empty if the process has exited instead."""
    file: bytes | None


class Worker:
    """Gives jobs to one process, which starts with the first."""

    def __init__(self, command: list[str], stack: ExitStack) -> None:
        self._command, self._stack = command, stack
        self._directory = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self._socket, self._input = map(stack.enter_context, socket.socketpair())
        self._socket.settimeout(TIMEOUT)
        self._replies = stack.enter_context(self._socket.makefile("rb"))
        self._previous: dict[str, str] = {}
        self._lease = 0

    def run(self, parameters: dict[str, str], *, allows_inline: bool = True) -> Outcome:
        self._lease += 1
        file = self._directory / f"{self._lease}.result"
        own = {"REUSE": "1", "PROTOCOL": "1", "JOB_ID": "job", "LEASE": str(self._lease), "RESULT": str(file)}
        own |= {"INLINE_RESULT_BYTES": str(LIMIT)} if allows_inline else {}
        own |= {f"PARAM_{name.upper().replace('-', '_')}": value for name, value in parameters.items()}
        variables = {f"STINT_{name}": value for name, value in own.items()}
        if self._previous:
            self._socket.sendall(json.dumps(dict.fromkeys(self._previous) | variables).encode() + b"\n")
        else:
            self._start(variables)
        self._previous = variables
        return Outcome(self._replies.readline(), file.read_bytes() if file.exists() else None)

    def _start(self, variables: dict[str, str]) -> None:
        with self._input:
            environment, quiet = os.environ | variables, subprocess.DEVNULL
            process = subprocess.Popen(self._command, stdin=self._input.fileno(), stderr=quiet, env=environment)
        self._stack.enter_context(process)
        self._stack.callback(process.kill)


@contextmanager
def worker_for(command: list[str], argument: str = "job-without-hooks") -> Iterator[Worker]:
    with ExitStack() as stack:
        yield Worker([*command, argument], stack)


def short_lines_are_in_the_reply(command: list[str]) -> None:
    with worker_for(command) as worker:
        for case in RESULTS:
            inline = Outcome(b"0=%s\n" % case.data if case.data else b"0\n", None)
            equal(worker.run(case.parameters), inline if case.is_inline else Outcome(b"0\n", case.data))


def only_the_file_is_used_without_the_variable(command: list[str]) -> None:
    with worker_for(command) as worker:
        worker.run({})
        for case in RESULTS:
            outcome = worker.run(case.parameters, allows_inline=False)
            equal((outcome.reply, outcome.file or b""), (b"0\n", case.data))


def a_value_replaces_the_handlers_file(command: list[str]) -> None:
    with worker_for(command) as worker:
        outcome = worker.run(raw(b"value", is_inline=True).parameters | {"file": "its own"})
        assert outcome in (Outcome(b"0\n", b"value"), Outcome(b"0=value\n", None)), outcome


def a_reason_is_in_the_file(command: list[str]) -> None:
    with worker_for(command) as worker:
        worker.run({})
        equal((outcome := worker.run({"the-mode": "no-retry"})).reply, b"1\n")
        assert outcome.file and outcome.file.startswith(b"::stint-no-retry\n"), outcome
        equal(worker.run({"the-mode": "nothing"}), Outcome(b"0\n", None))


def a_process_with_leftovers_writes_the_file(command: list[str]) -> None:
    with worker_for(command) as worker:
        worker.run({})
        equal((outcome := worker.run({"the-mode": "leave"})).reply, b"")
        equal(json.loads((outcome.file or b"").removeprefix(ENCODED))["mode"], "leave")


def an_after_hook_can_exit_or_write_the_file(command: list[str]) -> None:
    parameters = raw(b"value", is_inline=True).parameters
    with worker_for(command, "job") as worker:
        equal(worker.run(parameters | {"after": "write"}), Outcome(b"0\n", b"from the hook"))
        equal(worker.run(parameters | {"after": "exit"}), Outcome(b"", b"value"))


def each_job_has_its_own_variables(command: list[str]) -> None:
    with worker_for(command) as worker:
        # Each of these jobs changes the variable. The long value takes several reads.
        for value in ["same", "same", "ü" * 50_000, "other"]:
            outcome = worker.run({"the-mode": "variable", "value": value}, allows_inline=False)
            equal(outcome.file, value.encode())
        equal(worker.run({"the-mode": "variable"}), Outcome(b"0\n", None))


def only_pending_promises_cost_a_collection(command: list[str]) -> None:
    with worker_for(command, "job") as worker:
        for mode, expected in [("", b"false"), ("tidy", b"true")]:
            worker.run({"the-mode": mode})
            equal(worker.run({"the-mode": "has-collected"}).reply, b"0=%s%s\n" % (ENCODED, expected))


def main() -> None:
    checks = [
        short_lines_are_in_the_reply,
        only_the_file_is_used_without_the_variable,
        a_value_replaces_the_handlers_file,
        a_reason_is_in_the_file,
        a_process_with_leftovers_writes_the_file,
        an_after_hook_can_exit_or_write_the_file,
        each_job_has_its_own_variables,
    ]
    own = {"typescript": [only_pending_promises_cost_a_collection]}
    for name, _, command in (each.partition("=") for each in sys.argv[1:]):
        for check in checks + own.get(name, []):
            check(shlex.split(command))
            print(f"{check.__name__} passed: {name}", flush=True)


if __name__ == "__main__":
    main()
