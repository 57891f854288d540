"""Counts the log entries, syncs and system calls that work costs a cluster. Unlike times, these barely vary.

It uses the kernel's counters. `strace` would slow the work down so much that timers and batches change the counts.
"""

import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, Figures

EVENTS = {"syncs": "syscalls:sys_enter_fdatasync", "system calls": "raw_syscalls:sys_enter"}


def with_descendants(pid: int) -> list[int]:
    children = [child for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]
    return [pid, *(each for child in children for each in with_descendants(int(child)))]


def count(cluster: Cluster, name: str, calls: int, work: Callable[[], object]) -> Figures:
    """Returns the counts for each of `calls`. They include the guardians and the jobs, but not the client."""

    def entries() -> int:
        return int(cluster.call("/meta/cluster_status")["appliedIndex"])

    pids = ",".join(str(pid) for replica in cluster.replicas for pid in with_descendants(replica.pid))
    # The counters run for as long as `cat`, which shows that it has started by answering.
    command = ["perf", "stat", "-x,", f"--event={','.join(EVENTS.values())}", f"--pid={pids}", "--", "cat"]
    before, pipe = entries(), subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, bufsize=1) as perf:
        assert perf.stdin and perf.stdout
        perf.stdin.write("\n")
        perf.stdout.readline()
        work()
        summary = perf.communicate()[1]
    if perf.returncode != 0:
        raise RuntimeError(f"perf needs root and the kernel's tracepoints: {summary}")
    counts = {row[2]: int(row[0]) for row in (line.split(",") for line in summary.splitlines())}
    figures = {"log entries": entries() - before} | {what: counts[event] for what, event in EVENTS.items()}
    return {f"{name}: {what}": number / calls for what, number in figures.items()}
