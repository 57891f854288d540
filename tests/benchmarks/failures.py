#!/usr/bin/env python3
"""Measures what unresolved work costs `stint status` and the home page, and fails if that more than doubles.

    tests/benchmarks/failures.py STINT

Three clusters of one replica begin with copies of one history. In the first, 100,000 jobs of twenty actions then fail.
The control runs the same jobs, of which 100 fail. In the third, those actions run only the 100 failures, which shows
what the overview pays for busy actions whatever their results. The measurements take turns.

Needs an idle machine, and 3 GB of disk.
"""

import argparse
import json
import os
import shutil
import statistics
import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from harness import ENVIRONMENT, Cluster, format_figure, timed, wait_until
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


def copy_history(source: Cluster, target: Cluster) -> None:
    for cluster in (source, target):
        cluster.stop_replicas()
    shutil.rmtree(target.replicas[0].data_dir)
    subprocess.run(["cp", "-a", source.replicas[0].data_dir, target.replicas[0].data_dir], check=True)
    for cluster in (target, source):
        cluster.replicas[0].restart()


def upgrade(cluster: Cluster, program: str) -> None:
    def has_newest_level() -> bool:
        status = cluster.call("/meta/cluster_status")
        return bool(status["featureLevel"] == status["newestFeatureLevel"])

    cluster.program = cluster.replicas[0].command[0] = program
    cluster.replicas[0].restart()
    wait_until("the newest feature level", has_newest_level)


def fail(cluster: Cluster, failures: int) -> None:
    send(cluster, failures // len(ACTIONS), code=1)
    assert f" {failures} unresolved jobs" in run_status(cluster), run_status(cluster)


def run_status(cluster: Cluster) -> str:
    done = subprocess.run(cluster.command("status"), capture_output=True, text=True, env=ENVIRONMENT, check=False)
    assert "connection refused" in done.stdout, done
    return done.stdout


def load_home_page(cluster: Cluster) -> None:
    for path in ("/meta/cluster_status", "/attention", "/overview"):
        cluster.call(path)


def resident_mib(cluster: Cluster) -> float:
    pages = int(Path(f"/proc/{cluster.replicas[0].pid}/statm").read_text().split()[1])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def report(name: str, many: float, few: float, quiet: float) -> float:
    print(f"| {name} |", *(f"{format_figure(it)} |" for it in (many, few, many / few, quiet)), flush=True)
    return many / few


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM", type=os.path.abspath)
    parser.add_argument("--jobs", type=int, default=1_000_000, help="default: %(default)s")
    parser.add_argument("--failures", type=int, default=100_000, help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=50, help="default: %(default)s")
    parser.add_argument("--filler", type=os.path.abspath, help="a faster program that runs the jobs that succeed")
    options = parser.parse_args()
    with ExitStack() as stack:
        filler = options.filler or options.program
        many, few, quiet = clusters = [stack.enter_context(Cluster(filler, size=1)) for _ in range(3)]
        fill(many, options.jobs - options.failures)
        copy_history(many, few)
        copy_history(many, quiet)
        send(few, (options.failures - FEW_FAILURES) // len(ACTIONS), code=0)
        fill(quiet, options.failures - FEW_FAILURES)
        for cluster, failures in ((few, FEW_FAILURES), (quiet, FEW_FAILURES), (many, options.failures)):
            upgrade(cluster, options.program)
            fail(cluster, failures)
        print(f"| of {options.jobs:,} jobs | {options.failures:,} failed | {FEW_FAILURES} | ratio | quiet actions |")
        print("|---|---|---|---|---|")
        ratios = []
        for name, work in {"stint status, ms": run_status, "the home page's requests, ms": load_home_page}.items():
            rounds = [[1000 * timed(partial(work, it)) for it in clusters] for _ in range(options.rounds)]
            ratios.append(report(name, *map(statistics.median, zip(*rounds, strict=True))))
        report("memory of a replica, MiB", *map(resident_mib, clusters))
        for cluster in clusters:
            cluster.replicas[0].restart()
        report("memory after a restart, MiB", *map(resident_mib, clusters))
        assert many.call("/failures")["total"] == options.failures
        seconds = timed(lambda: many.cli("job", "dismiss", "--unresolved"))
        assert json.loads(many.cli("--output=json", "job", "failures"))["total"] == 0
        print(f"dismissing all of them took {format_figure(seconds)} s")
    if max(ratios) > RATIO_MAX:
        sys.exit(f"a ratio exceeds {RATIO_MAX}")


if __name__ == "__main__":
    main()
