"""Runs the program that drives one client.

A driver creates one client from the environment, with its argument as the timeout in seconds, and executes one command
for each line of input. It prints `- ITEM` for each item as it arrives, and then `ok` or `error CODE MESSAGE`. CODE is
the API's, or else `unreachable`, `unknown` or `failed`.

    submit ACTION KEY NAME=VALUE...    the id; the key `-` stands for a generated one
    debounce ACTION KEY DELAY          the id of a delayed job that holds the unique key until it starts
    batch ACTION COUNT                 the ids
    get ID                             the status
    list ACTION                        the ids
    wait ID                            `STATUS RESULT` of the last retry
    call ACTION TEXT                   the same for a new job with the parameter `text`, by submit-and-wait
    call-unique ACTION KEY             `existing` of a submit-and-wait with this unique key: `true` or `false`
    wait-all ID...                     `ID STATUS` for each
    logs ID                            each line, until the job finishes
    watch ACTION                       `bookmark`, and the id of each new job, until one ends
    cancel ID                          nothing
    run-cron ACTION                    the id
    raw SERVICE METHOD [KEY]           nothing; it sends a request with at most that idempotency key

The Python, TypeScript and Go drivers also have the operations of `work.py`. TIME is in RFC 3339.

    result ID                          the result
    ids ID                             the job's id and `latestID`
    tries ID                           the status of each try
    after ID ACTION                    the id of a dependant
    delete ID, dismiss ID              nothing
    retry ID, again ID                 the id
    correct ID NAME VALUE              anything
    retry-at ID TIME, update ID TIME   anything
    handle-status ID                   the status
    handle-progress ID                 the message of the last report, if any
    handle-cancel ID                   nothing
    handle-update ID TIME              nothing

For `sharing.py`, they make calls concurrently: in Python in threads, or with `at-once-async` in tasks. A CALL is
`KIND,ACTION or ID,KEY,TEXT,START MS,CANCEL MS`, where KIND is `enqueue`, `call` or `wait`.

    at-once CALL...                    `started`, and then `INDEX OUTCOME` as each call ends

With the argument `job`, the TypeScript, Go and Rust drivers are a job's process.
The first two also take `job-without-hooks`. The Go driver's commands `test-values ACTION` and
`test-application -` make their own assertions.
"""

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from cluster import TIMEOUT, equal


class Failed(Exception):
    """A driver reported an error."""


class Driver:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        assert process.stdin and process.stdout
        self._input, self._output = process.stdin, process.stdout

    def __call__(self, *words: str) -> list[str]:
        return list(self.start(*words))

    def start(self, *words: str) -> Iterator[str]:
        print(*words, file=self._input, flush=True)
        return self._items()

    def _items(self) -> Iterator[str]:
        while (line := self._output.readline().removesuffix("\n")).startswith("- "):
            yield line[2:]
        if line != "ok":
            raise Failed(line.removeprefix("error ") or "the driver has exited")


@contextmanager
def running_driver(command: list[str], timeout: int = TIMEOUT, **variables: str) -> Iterator[Driver]:
    command, pipe = [*command, str(timeout)], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=os.environ | variables) as process:
        try:
            yield Driver(process)
            process.communicate(timeout=TIMEOUT)
            equal(process.returncode, 0)
        finally:
            process.kill()
