"""Runs the package's tests, most of them against one real cluster: `main.py PROGRAM [NAME PATTERN]`."""

import re
import signal
import sys
import time
import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

import applications
import arguments
import basics
import deployments
import faults
import forks
import functions
import isolation
import manual
import plugin
import processes
import results
import workflows
from cluster import ALARM, running_cluster

# With the frames and the test's name, the end of an error's message fills the twenty lines that CI repeats.
FRAMES_MAX = 3
MESSAGE_LINES_MAX = 15


def main(program: str, name_filter: str = "") -> None:
    signal.signal(signal.SIGALRM, interrupt)
    signal.signal(signal.SIGTERM, interrupt)
    groups = [arguments, basics, functions, processes, isolation, deployments, applications, workflows, results]
    groups += [forks, faults, manual]
    chosen = re.compile(name_filter).search
    name = ""
    try:
        # These come first, because the shared cluster would use CPU time while it waits for them.
        for own in [test for test in plugin.TESTS if chosen(test.__name__)]:
            with timed(name := own.__name__):
                own(program)
        name = "the start of the shared cluster"
        signal.alarm(ALARM)
        with running_cluster(program) as cluster:
            for test in [test for group in groups for test in group.TESTS if chosen(test.__name__)]:
                with timed(name := test.__name__):
                    cluster.start()
                    with cluster.client() as client:
                        test(cluster, client)
    except (Exception, KeyboardInterrupt) as error:
        traceback.print_exception(error)
        sys.exit(f"\n{summary(error)}\nFAILED: {name}")


@contextmanager
def timed(name: str) -> Iterator[None]:
    started = time.monotonic()
    signal.alarm(ALARM)
    yield
    print(f"{name}: {time.monotonic() - started:.1f} s", flush=True)


def interrupt(number: int, frame: object) -> NoReturn:
    """Ends a hanging test with an exception that it does not catch, and whose traceback shows where it hung."""
    raise KeyboardInterrupt(f"still running after {ALARM} s" if number == signal.SIGALRM else "terminated")


def summary(error: BaseException) -> str:
    """Returns an error's last frames in the tests and its origin, and its message without the replicas' logs."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if frame.filename != __file__]
    own = [frame for frame in frames[:-1] if Path(frame.filename).parent == Path(__file__).parent]
    lines = [f"{it.filename}:{it.lineno}: in {it.name}: {it.line}" for it in own[-FRAMES_MAX:] + frames[-1:]]
    return "\n".join(lines + f"{type(error).__name__}: {error}".splitlines()[-MESSAGE_LINES_MAX:])


if __name__ == "__main__":
    main(*sys.argv[1:])
