"""Measures the time and memory that bursts of a Django application's jobs take, when no process has imported it yet."""

import argparse
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import stint
import stint.testing
from celery import group

import celery_tasks
import stint_jobs

EMPTY_CALLS = 50
START_IMPORTS_MAX = 8
JOB_MIB_MAX = 10
EMPTY_IMPORTS_MAX = 2
TIMEOUT = 180
# The processes that exist without jobs, and whose memory is not counted.
SERVERS = {"stint", "redis-server"}

# Submits a number of jobs with a port, and returns a function that waits for their results.
Submit = Callable[[int, int], Callable[[], object]]
System = Callable[[], AbstractContextManager[Submit]]


@dataclass(frozen=True)
class Burst:
    seconds: float
    job_mib: float


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("stint", type=os.path.abspath)
    parser.add_argument("--jobs", type=int, default=200, help="the number of waiting jobs (default: 200)")
    parser.add_argument("--rounds", type=int, default=3, help="each figure is the median of this many (default: 3)")
    args = parser.parse_args()

    def measure(name: str, system: System, jobs: int) -> tuple[Burst, float]:
        # These come first, because they report a job's failure at once.
        empty = statistics.median(empty_calls(system) for _ in range(args.rounds))
        bursts = [waiting_jobs(system, jobs) for _ in range(args.rounds)]
        burst = Burst(statistics.median(it.seconds for it in bursts), statistics.median(it.job_mib for it in bursts))
        print(f"| {name} | {jobs} | {burst.seconds:.2f} s | {burst.job_mib:.1f} MiB | {empty:.2f} s |", flush=True)
        return burst, empty

    one_import = statistics.median(import_seconds() for _ in range(args.rounds))
    print(f"One import takes {one_import:.2f} s.\n")
    print(
        f"| system | waiting jobs | all running after | PSS for each | {EMPTY_CALLS} empty calls |\n" + "|---" * 5 + "|"
    )
    burst, empty = measure(
        "stint, `preload` and `reuse`", partial(on_stint, args.stint, stint_jobs.preloaded), args.jobs
    )
    measure("stint, `reuse`", partial(on_stint, args.stint, stint_jobs.reused), max(args.jobs // 10, 1))
    with redis():
        measure("Celery, prefork", on_celery, args.jobs)
    targets = {
        f"all running in less than {START_IMPORTS_MAX} imports": burst.seconds < START_IMPORTS_MAX * one_import,
        f"under {JOB_MIB_MAX} MiB each": burst.job_mib < JOB_MIB_MAX,
        f"empty calls in less than {EMPTY_IMPORTS_MAX} imports": empty < EMPTY_IMPORTS_MAX * one_import,
    }
    for target, is_met in targets.items():
        print(f"{'met' if is_met else 'MISSED'}: {target}")
    return int(not all(targets.values()))


def import_seconds() -> float:
    start = time.monotonic()
    subprocess.run([sys.executable, "-c", "import os, stint_jobs; os._exit(0)"], check=True)
    return time.monotonic() - start


def waiting_jobs(system: System, count: int) -> Burst:
    with system() as submit, socket.create_server(("127.0.0.1", 0), backlog=count) as server:
        server.settimeout(TIMEOUT)
        start = time.monotonic()
        wait = submit(count, server.getsockname()[1])
        with ExitStack() as connections:
            for _ in range(count):
                connections.enter_context(server.accept()[0])
            burst = Burst(time.monotonic() - start, descendants_kib(str(os.getpid())) / 1024 / count)
        # A job that runs twice must fail, and not wait for an answer.
        server.close()
        wait()
        return burst


def empty_calls(system: System) -> float:
    with system() as submit:
        start = time.monotonic()
        submit(EMPTY_CALLS, 0)()
        return time.monotonic() - start


def descendants_kib(parent: str) -> int:
    """Returns the proportional set size of the jobs, with their guardians and the process that has forked them."""
    children = []
    for thread in Path("/proc", parent, "task").iterdir():
        with suppress(FileNotFoundError):
            children += (thread / "children").read_text().split()
    total = 0
    for child in children:
        if Path("/proc", child, "comm").read_text().strip() not in SERVERS:
            total += int(Path("/proc", child, "smaps_rollup").read_text().split("\nPss:")[1].split()[0])
        total += descendants_kib(child)
    return total


@contextmanager
def on_stint(program: str, function: stint.Function[..., Any, Any]) -> Iterator[Submit]:
    def submit(count: int, port: int) -> Callable[[], object]:
        return partial(stint.gather, function.submit_all([{"port": port}] * count), timeout=TIMEOUT)

    with stint.testing.cluster(program) as cluster:
        # All three workers are on this host, and each would import the application.
        for worker in ("000000000002", "000000000003"):
            subprocess.run([program, "worker", "drain", worker], check=True, capture_output=True)
        cluster.deploy(stint_jobs)
        yield submit


@contextmanager
def on_celery() -> Iterator[Submit]:
    """Starts the worker at the submission, because that is when stint imports. The pool's size suits the burst."""
    with ExitStack() as stack:

        def submit(count: int, port: int) -> Callable[[], object]:
            command = [sys.executable, "-m", "celery", "--quiet", "--app=celery_tasks", "worker", "--pool=prefork"]
            # The search for other workers would add a second.
            command += ["--without-mingle", "--without-gossip", f"--concurrency={count if port else os.cpu_count()}"]
            stack.enter_context(running(command))
            results = group([celery_tasks.task.s(port) for _ in range(count)]).apply_async()
            return partial(results.get, timeout=TIMEOUT)

        yield submit


@contextmanager
def redis() -> Iterator[None]:
    with tempfile.TemporaryDirectory() as directory:
        path = Path(directory, "socket")
        url = f"redis+socket://{path}"
        os.environ.update(CELERY_BROKER_URL=url, CELERY_RESULT_BACKEND=url, C_FORCE_ROOT="1")
        with running(["redis-server", "--port", "0", "--unixsocket", str(path), "--dir", directory]):
            end = time.monotonic() + TIMEOUT
            while not path.exists():
                if time.monotonic() > end:
                    raise TimeoutError("Redis did not start")
                time.sleep(0.05)
            yield


@contextmanager
def running(command: list[str]) -> Iterator[None]:
    environment = {**os.environ, "PYTHONWARNINGS": "ignore"}
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, env=environment) as process:
        try:
            yield
        finally:
            process.terminate()


if __name__ == "__main__":
    sys.exit(main())
