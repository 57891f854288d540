#!/usr/bin/env python3
"""Measures what unresolved work costs `stint status` and the home page, and fails if that more than doubles.

Two clusters get the same jobs, of which 100 fail in one and 100,000 in the other. Their measurements take
turns. Needs an idle machine, and 4 GB of disk.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
from functools import partial
from pathlib import Path

from harness import ENVIRONMENT, Cluster, format_figure, timed
from history import BATCH_JOBS, fill, submit, wait_for_queue

RATIO_MAX = 2
FEW_FAILURES = 100
ACTIONS = [f"send-{number}" for number in range(20)]
# A warm process that prints another error line for each job.
SCRIPT = 'n=0; while n=$((n+1)); echo "order $n: connection refused" >&2; echo {code} >&0; read -r _; do :; done'
ACTION_KEYS = f"shell = '{SCRIPT}'\nreuse = 1000000\nmax_running = 2\nprefetch = 64\n"


def send(cluster: Cluster, each: int, code: int) -> None:
    cluster.apply("".join(f"[actions.{name}]\n{ACTION_KEYS.format(code=code)}" for name in ACTIONS))
    for action in ACTIONS:
        for submitted in range(0, each, BATCH_JOBS):
            submit(cluster, {"action": action}, min(BATCH_JOBS, each - submitted))
            wait_for_queue(cluster, 0)


def prepare(cluster: Cluster, jobs: int, sent: int, failures: int) -> None:
    """Runs `sent` of the jobs by `ACTIONS`. The overview reads more for a busy action, whatever its results."""
    each = failures // len(ACTIONS)
    send(cluster, sent // len(ACTIONS) - each, code=0)
    send(cluster, each, code=1)
    fill(cluster, jobs - sent)
    groups = cluster.call("/failures")["groups"]
    assert [it["count"] for it in groups] == [each * len(ACTIONS)], groups


def run_status(cluster: Cluster) -> None:
    done = subprocess.run(cluster.command("status"), capture_output=True, text=True, env=ENVIRONMENT, check=False)
    assert "connection refused" in done.stdout, done


def load_home_page(cluster: Cluster) -> None:
    for path in ("/meta/cluster_status", "/attention", "/overview"):
        cluster.call(path)


def resident_mib(cluster: Cluster) -> float:
    pages = (int(Path(f"/proc/{it.pid}/statm").read_text().split()[1]) for it in cluster.replicas)
    return statistics.median(pages) * os.sysconf("SC_PAGE_SIZE") / 2**20


def report(name: str, few: float, many: float) -> float:
    print(f"| {name} | {format_figure(few)} | {format_figure(many)} | {many / few:.2f} |", flush=True)
    return many / few


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM", type=os.path.abspath)
    parser.add_argument("--jobs", type=int, default=1_000_000, help="default: %(default)s")
    parser.add_argument("--failures", type=int, default=100_000, help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=50, help="default: %(default)s")
    options = parser.parse_args()
    with Cluster(options.program) as few, Cluster(options.program) as many:
        prepare(few, options.jobs, options.failures, FEW_FAILURES)
        prepare(many, options.jobs, options.failures, options.failures)
        print(f"| of {options.jobs:,} jobs | {FEW_FAILURES} failed | {options.failures:,} failed | ratio |")
        print("|---|---|---|---|")
        ratios = []
        for name, work in {"stint status, ms": run_status, "the home page's requests, ms": load_home_page}.items():
            rounds = [[1000 * timed(partial(work, it)) for it in (few, many)] for _ in range(options.rounds)]
            ratios.append(report(name, *map(statistics.median, zip(*rounds, strict=True))))
        report("memory of a replica, MiB", resident_mib(few), resident_mib(many))
        seconds = timed(lambda: many.cli("job", "dismiss", "--unresolved"))
        assert json.loads(many.cli("--output=json", "job", "failures"))["total"] == 0
        print(f"dismissing all of them took {format_figure(seconds)} s")
    if max(ratios) > RATIO_MAX:
        sys.exit(f"a ratio exceeds {RATIO_MAX}")


if __name__ == "__main__":
    main()
