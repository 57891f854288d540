#!/usr/bin/env python3
"""Compares the rate of jobs that each start a shell with the rate of `xargs`, for two programs.

    tests/benchmarks/shells.py OLD_STINT NEW_STINT [--nomad]

It also compares shells that print 100 lines with silent ones, and can measure Nomad.

Needs an idle machine, and root, so that the jobs get cgroups and namespaces. `--nomad` needs iproute2 and nomad, which
`.ci/proof shells` installs with micromamba.
"""

import json
import os
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

from harness import Cluster, Figures, argument_parser, compare, format_figure, run, timed, wait_until
from output import write_log

XARGS_PROCESSES = 8
BATCH_JOBS = 1000
LOG_BYTES = 100_000
RATE = "shells per second"


def measure(program: str, shells: int) -> Figures:
    with Cluster(program) as cluster:
        counter = cluster.directory / "counter"
        script = f"echo >> '{counter}'"
        write_log(log := cluster.directory / "text", LOG_BYTES)
        scripts = {"shell": script, "silent": f"head -n 100 '{log}' > /dev/null", "printing": f"head -n 100 '{log}'"}
        cluster.apply("".join(f"actions.{name}.shell = {json.dumps(text)}\n" for name, text in scripts.items()))
        # The workers admit only a few jobs of an action until they have measured it.
        run_jobs(cluster, shells // 10, counter)
        before = timed(partial(run_xargs, script, shells))
        started = busy_seconds()
        seconds = run_jobs(cluster, shells, counter)
        busy = busy_seconds() - started
        plain = (before + timed(partial(run_xargs, script, shells))) / 2
        silent, printing = (finished_rate(cluster, action, shells) for action in ("silent", "printing"))
    return {
        RATE: shells / seconds,
        "xargs, shells per second": shells / plain,
        "% of xargs": 100 * plain / seconds,
        "the machine's CPU time per job, ms": 1000 * busy / shells,
        "silent shells, 1/s": silent,
        "printing shells, 1/s": printing,
        "printing / silent": printing / silent,
    }


def run_jobs(cluster: Cluster, count: int, counter: Path) -> float:
    """Returns the seconds until every shell has appended its byte to `counter`."""

    def burst() -> None:
        submit(cluster, "shell", count)
        wait_until(f"{count} shells", lambda: counter.stat().st_size >= count, pause=0.01)

    counter.write_bytes(b"")
    seconds = timed(burst)
    wait_for_results(cluster)
    return seconds


def finished_rate(cluster: Cluster, action: str, count: int) -> float:
    """Returns the jobs per second, including the time to store their output and results."""

    def burst(jobs: int) -> None:
        submit(cluster, action, jobs)
        wait_for_results(cluster)

    burst(count // 10)
    return count / timed(partial(burst, count))


def submit(cluster: Cluster, action: str, count: int) -> None:
    for first in range(0, count, BATCH_JOBS):
        cluster.call("/jobs/batch", {"jobs": [{"action": action}] * min(BATCH_JOBS, count - first)})


def wait_for_results(cluster: Cluster) -> None:
    def are_finished() -> bool:
        return not any(cluster.call(f"/jobs?status={status}&limit=1")["jobs"] for status in ("waiting", "running"))

    wait_until("the last results", are_finished, pause=0.05)


def run_xargs(script: str, count: int) -> None:
    subprocess.run(["xargs", "-n1", f"-P{XARGS_PROCESSES}", "/bin/sh", "-c", script], input=b"x\n" * count, check=True)


def busy_seconds() -> float:
    """Returns the CPU time of the whole machine, because kernel threads tear down cgroups and namespaces."""
    user, nice, system, _, _, interrupts, soft_interrupts = map(int, Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + interrupts + soft_interrupts) / os.sysconf("SC_CLK_TCK")


def main() -> None:
    parser = argument_parser(__doc__, rounds=5)
    parser.add_argument("--shells", type=int, default=4000, help="default: %(default)s")
    parser.add_argument("--nomad", action="store_true", help="also measure Nomad, in network namespaces")
    options = parser.parse_args()
    if options.nomad and (os.geteuid() != 0 or not shutil.which("nomad")):
        parser.error("--nomad needs root, and nomad in PATH")
    _, new = compare(options.old, options.new, options.rounds, partial(measure, shells=options.shells))
    if options.nomad:
        nomad = float(run([sys.executable, f"{Path(__file__).parent}/rivals/nomad_shells.py", str(options.rounds)]))
        print(f"\nNomad, {RATE}: {format_figure(nomad)}\nnew / Nomad: {format_figure(new[RATE] / nomad)}")


if __name__ == "__main__":
    main()
