#!/usr/bin/env python3
"""Compares the rate of jobs that each start a shell with the rate of `xargs`, for two programs.

Needs an idle machine. Run it as root, so that the jobs get cgroups and namespaces.
"""

import json
import os
import subprocess
from functools import partial
from pathlib import Path

from harness import Cluster, Figures, argument_parser, compare, timed, wait_until

XARGS_PROCESSES = 8
BATCH_JOBS = 1000


def measure(program: str, shells: int) -> Figures:
    with Cluster(program) as cluster:
        counter = cluster.directory / "counter"
        script = f"echo >> '{counter}'"
        cluster.apply(f"[actions.shell]\nshell = {json.dumps(script)}")
        # The workers admit only a few jobs of an action until they have measured it.
        run_jobs(cluster, shells // 10, counter)
        before = timed(partial(run_xargs, script, shells))
        started = busy_seconds()
        seconds = run_jobs(cluster, shells, counter)
        busy = busy_seconds() - started
        plain = (before + timed(partial(run_xargs, script, shells))) / 2
    return {
        "shells per second": shells / seconds,
        "xargs, shells per second": shells / plain,
        "% of xargs": 100 * plain / seconds,
        "the machine's CPU time per job, ms": 1000 * busy / shells,
    }


def run_jobs(cluster: Cluster, count: int, counter: Path) -> float:
    """Returns the seconds until every shell has appended its byte to `counter`."""

    def burst() -> None:
        for first in range(0, count, BATCH_JOBS):
            cluster.call("/jobs/batch", {"jobs": [{"action": "shell"}] * min(BATCH_JOBS, count - first)})
        wait_until(f"{count} shells", lambda: counter.stat().st_size >= count, pause=0.01)

    counter.write_bytes(b"")
    seconds = timed(burst)
    wait_until("the last results", lambda: not cluster.call("/jobs?status=running&limit=1")["jobs"])
    return seconds


def run_xargs(script: str, count: int) -> None:
    subprocess.run(["xargs", "-n1", f"-P{XARGS_PROCESSES}", "/bin/sh", "-c", script], input=b"x\n" * count, check=True)


def busy_seconds() -> float:
    """Returns the CPU time of the whole machine, because kernel threads tear down cgroups and namespaces."""
    user, nice, system, _, _, interrupts, soft_interrupts = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    parser = argument_parser(__doc__, rounds=5)
    parser.add_argument("--shells", type=int, default=4000, help="default: %(default)s")
    options = parser.parse_args()
    compare(options.old, options.new, options.rounds, partial(measure, shells=options.shells))
