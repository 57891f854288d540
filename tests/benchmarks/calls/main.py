"""Measures calls of a function that adds two numbers: one at a time, and many at once.

stint runs it as an application with default settings: in Python, and on the new program also in TypeScript and Go.
Celery and BullMQ run four at a time, and use one Redis server that syncs every write. BullMQ runs its jobs inside the
worker's process.
"""

import gc
import os
import statistics
import subprocess
import sys
import tempfile
from argparse import Namespace
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import stint
from celery import group

import celery_tasks
from counts import count
from harness import (
    ENVIRONMENT,
    HOST,
    Cluster,
    Daemon,
    Figures,
    argument_parser,
    compare,
    format_figure,
    free_port,
    run,
    wait_until,
)
from stint_functions import add
from timing import call_rate, latency_ms

ONE, MANY, REMOTE = "one call, ms", "many calls, 1/s", "many calls from a remote worker, 1/s"
TWO_REQUESTS = "one call in two requests, ms"
ROUND_TRIP_MS = 20
# A distant client gets this fraction of the calls to keep a round short.
SLOW_DIVISOR = 5


def deploy(cluster: Cluster) -> None:
    environment = os.environ | {"STINT_ADDRESS": cluster.address}
    command = [sys.executable, "-m", "stint", "deploy"]
    subprocess.run(command, cwd=Path(__file__).parent, env=environment, stdout=subprocess.DEVNULL, check=True)


def stint_many(client: stint.Client, calls: int) -> list[int]:
    return stint.gather(add.options(client).submit_all({"a": number, "b": 1} for number in range(calls)))


def warm_rate(call_many: Callable[[int], list[int]], calls: int) -> float:
    """Measures the second of two batches. A smaller first one would not start the processes of every worker."""
    call_many(calls)
    return call_rate(call_many, calls)


def measure_stint(options: Namespace, program: str) -> Figures:
    figures = {}
    with Cluster(program) as cluster, stint.Client(cluster.address, token="", ca="") as client:
        function = add.options(client)
        deploy(cluster)
        many, one = partial(stint_many, client), partial(latency_ms, lambda it: function.submit_and_wait(it, 1))
        figures[MANY] = warm_rate(many, options.many)
        figures[TWO_REQUESTS] = latency_ms(lambda number: function.submit(number, 1).result(), options.single)
        figures[ONE] = one(options.single)
        figures |= count(cluster, "one call", options.single, partial(one, options.single))
        many(options.many)
        figures |= count(cluster, "each of many calls", options.many, partial(many, options.many))
    with (
        Cluster(program, local_workers=False, round_trip_ms=ROUND_TRIP_MS) as cluster,
        stint.Client(cluster.address, token="", ca="") as client,
    ):
        cluster.add_remote_worker()
        deploy(cluster)
        figures[REMOTE] = warm_rate(partial(stint_many, client), options.many)
    return figures | {"one call from a distant client, ms": distant_call_ms(options, program)}


def distant_call_ms(options: Namespace, program: str) -> float:
    with (
        Cluster(program, round_trip_ms=ROUND_TRIP_MS) as cluster,
        stint.Client(",".join(cluster.advertised), token="", ca="") as client,
    ):
        deploy(cluster)
        function, calls = add.options(client), max(1, options.single // SLOW_DIVISOR)
        return latency_ms(lambda number: function.submit_and_wait(number, 1), calls)


def measure_package(options: Namespace, command: list[str]) -> Figures:
    """Deploys the TypeScript or Go application, which then calls itself through its own client."""
    with Cluster(options.new) as cluster:
        environment = ENVIRONMENT | {"STINT_ADDRESS": cluster.address}
        run([*command, "deploy"], environment)
        rate, latency = run([*command, "measure", str(options.many), str(options.single)], environment).split()
    return {MANY: float(rate), ONE: float(latency)}


def print_packages(options: Namespace) -> None:
    print(f"\n| median of {options.rounds} | new |\n|---|---|")
    for language, command in {"TypeScript": ["node", options.typescript], "Go": [options.go]}.items():
        rounds = [measure_package(options, command) for _ in range(options.rounds)]
        for name in (MANY, ONE):
            print(f"| {language}: {name} | {format_figure(statistics.median(it[name] for it in rounds))} |", flush=True)


def celery_many(calls: int) -> list[int]:
    return list(group([celery_tasks.add.s(number, 1) for number in range(calls)]).apply_async().get())


def measure_rivals(options: Namespace) -> list[tuple[str, str, float]]:
    """Returns the medians, each with its system and measurement."""
    with tempfile.TemporaryDirectory() as work, ExitStack() as stack:

        def start(name: str, *command: str) -> Daemon:
            daemon = Daemon(command, Path(work, name))
            stack.callback(daemon.stop)
            daemon.start()
            return daemon

        port = str(free_port())
        durable = ["--dir", work, "--appendonly", "yes", "--appendfsync", "always"]
        redis = start("redis", "redis-server", "--bind", HOST, "--port", port, *durable)
        wait_until("Redis", lambda: "Ready to accept" in redis.log.read_text())
        url = f"redis://{HOST}:{port}"
        settings = celery_tasks.configure({"broker_url": url, "result_backend": url, "worker_prefetch_multiplier": 64})
        variables = [f"{name}={value}" for name, value in settings.items()]
        start(
            "celery", "env", "C_FORCE_ROOT=1", *variables, "celery", "--app=celery_tasks", "worker", "--concurrency=4"
        )
        start("bullmq", "node", options.bullmq, port)
        wait_until("Celery's worker", lambda: celery_tasks.app.control.ping(limit=1))
        measurements: list[tuple[str, str, Callable[[], float]]] = [
            ("Celery", MANY, lambda: warm_rate(celery_many, options.many)),
            ("Celery", ONE, lambda: latency_ms(lambda it: int(celery_tasks.add.delay(it, 1).get()), options.single)),
            ("BullMQ", MANY, lambda: float(run(["node", options.bullmq, port, str(options.many)]))),
        ]
        # Celery's results unsubscribe when they are collected, and would wait for a stopped Redis.
        stack.callback(gc.collect)
        return [
            (system, name, statistics.median(measure() for _ in range(options.rounds)))
            for system, name, measure in measurements
        ]


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--single", type=int, default=200, help="calls one at a time; default: %(default)s")
    parser.add_argument("--many", type=int, default=2000, help="calls in one batch; default: %(default)s")
    parser.add_argument("--bullmq", required=True, help="the compiled bullmq.ts, which compare-calls provides")
    parser.add_argument("--typescript", required=True, help="the compiled add.ts, likewise")
    parser.add_argument("--go", required=True, help="the compiled add.go, likewise")
    options = parser.parse_args()
    _, ours = compare(options.old, options.new, options.rounds, partial(measure_stint, options))
    print_packages(options)
    print(f"\n| median of {options.rounds} | rival | new | new / rival |\n|---|---|---|---|")
    for system, name, theirs in measure_rivals(options):
        print(f"| {system}: {name} |", *(f"{format_figure(it)} |" for it in (theirs, ours[name], ours[name] / theirs)))


if __name__ == "__main__":
    main()
