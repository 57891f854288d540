#!/usr/bin/env python3
"""Compares filtered lists and restarts of two programs after a million jobs, and of the new one after ten million.

    tests/benchmarks/history.py OLD_STINT NEW_STINT

All jobs have idempotency keys, and some of them print. A restart after SIGKILL depends on how long ago the
last checkpoint was, so its time varies between rounds.

Needs an idle machine, and 1.7 GB of disk for each million jobs: 17 GB by default.
"""

import json
import random
import signal
import time
import urllib.parse
from datetime import UTC, datetime
from enum import StrEnum, auto
from functools import partial

from harness import Cluster, Figures, argument_parser, compare, format_figure, timed, wait_until

BATCH_JOBS = 10_000
# Each of these starts a process, so there are fewer.
PRINTING_JOBS = 5_000
PAGE_JOBS = 20
# The number of jobs that each list must find.
MATCHES = 2
JOBS_FILE = """
[actions.print]
command = ["echo", "one line of output"]
[actions.broken]
shell = "exit 1"
[actions.flow.steps.first]
shell = "true"
[actions.flow.steps.second]
shell = "true"
"""


class Keys(StrEnum):
    """The idempotency keys of a batch."""

    NONE = auto()
    # One key for the batch, as the clients send.
    GENERATED = auto()
    # One key for each job.
    RANDOM = auto()


def measure(program: str, jobs: int) -> Figures:
    with Cluster(program) as cluster:
        cluster.apply(JOBS_FILE)
        parent = cluster.call("/jobs", {"action": "flow"}, key=random_key())["id"]
        submit(cluster, {"action": "broken"}, MATCHES)
        submit(cluster, {"action": "noop", "parameters": {"word": "needle"}}, MATCHES)
        wait_for_queue(cluster, 0)
        figures = {"fill, jobs/s": jobs / timed(partial(fill, cluster, jobs))}
        figures["jobs that print, jobs/s"] = PRINTING_JOBS / timed(partial(run_printing_jobs, cluster))
        since = finish_late_jobs(cluster)
        lists = {
            "--failed": {"failed": "true"},
            "--status=error": {"status": "error"},
            f"--parent={parent}": {"parent": parent},
            f"--ended-since={since}": {"endedSince": since},
            "--text=needle": {"text": "needle"},
        }
        for flag, query in lists.items():
            name = flag.partition("=")[0]
            figures[f"job list {name}, s"] = timed(partial(run_list, cluster, flag))
            figures[f"job list {name}, requests"] = count_requests(cluster, query)
        leader = cluster.leader()
        stopped, killed = (replica for replica in cluster.replicas if replica is not leader)
        figures["stop on SIGTERM, s"] = timed(stopped.stop)
        figures["start after SIGTERM, s"] = stopped.restart()
        figures["start after SIGKILL, s"] = killed.restart(signal.SIGKILL)
    return figures


def fill(cluster: Cluster, jobs: int, keys: Keys = Keys.GENERATED, batch_jobs: int = BATCH_JOBS) -> None:
    """Runs jobs without a process, and submits each batch before the queue is empty."""
    for submitted in range(0, jobs, batch_jobs):
        if submitted % BATCH_JOBS == 0:
            wait_for_queue(cluster, BATCH_JOBS)
        submit(cluster, {"action": "noop"}, min(batch_jobs, jobs - submitted), keys)
    wait_for_queue(cluster, 0)


def run_printing_jobs(cluster: Cluster) -> None:
    submit(cluster, {"action": "print"}, PRINTING_JOBS, Keys.RANDOM)
    wait_for_queue(cluster, 0)


def finish_late_jobs(cluster: Cluster) -> str:
    """Runs a few jobs, and returns a time between their end and the end of all others."""
    time.sleep(0.1)
    since = datetime.now(UTC).isoformat(timespec="milliseconds")
    time.sleep(0.1)
    submit(cluster, {"action": "noop"}, MATCHES)
    wait_for_queue(cluster, 0)
    return since


def submit(cluster: Cluster, job: dict[str, object], count: int, keys: Keys = Keys.GENERATED) -> None:
    jobs = [job | {"idempotencyKey": random_key()} for _ in range(count)] if keys == Keys.RANDOM else [job] * count
    cluster.call("/jobs/batch", {"jobs": jobs}, key=random_key() if keys == Keys.GENERATED else "")


def random_key() -> str:
    return random.randbytes(16).hex()


def wait_for_queue(cluster: Cluster, unfinished_max: int) -> None:
    def is_short() -> bool:
        # A busy replica omits the counts after a second.
        counts = cluster.call("/statistics").get("jobs")
        return bool(counts) and int(counts["waiting"]) + int(counts["running"]) <= unfinished_max

    wait_until("the jobs to finish", is_short, pause=0.1)


def run_list(cluster: Cluster, flag: str) -> None:
    jobs = json.loads(cluster.cli("--output=json", "job", "list", f"--limit={PAGE_JOBS}", flag))["jobs"]
    assert len(jobs) == MATCHES, f"{flag} found {len(jobs)} jobs"


def count_requests(cluster: Cluster, query: dict[str, str]) -> int:
    path = f"/jobs?limit={PAGE_JOBS}&{urllib.parse.urlencode(query)}"
    page, requests = cluster.call(path), 1
    while page.get("next"):
        page, requests = cluster.call(f"{path}&after={page['next']}"), requests + 1
    return requests


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("--jobs", type=int, default=1_000_000, help="default: %(default)s")
    parser.add_argument("--times", type=int, default=10, help="the factor of the larger history, or 0 for none")
    options = parser.parse_args()
    _, smaller = compare(options.old, options.new, options.rounds, partial(measure, jobs=options.jobs))
    if options.times:
        jobs = options.jobs * options.times
        larger = measure(options.new, jobs)
        print(f"\n| new | {options.jobs:,} jobs | {jobs:,} jobs | ratio |\n|---|---|---|---|")
        for name, value in larger.items():
            print(f"| {name} |", *(f"{format_figure(it)} |" for it in (smaller[name], value, value / smaller[name])))


if __name__ == "__main__":
    main()
