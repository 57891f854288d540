"""Counts the log entries, syncs and system calls that work costs a cluster. Unlike times, these barely vary."""

import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

from harness import Cluster, Figures, wait_until


def with_descendants(pid: int) -> list[int]:
    children = [child for file in Path(f"/proc/{pid}/task").glob("*/children") for child in file.read_text().split()]
    return [pid, *(each for child in children for each in with_descendants(int(child)))]


def count(cluster: Cluster, name: str, calls: int, work: Callable[[], object]) -> Figures:
    """Returns the counts for each of `calls`. They include the guardians and the jobs, but not the client."""

    def entries() -> int:
        return int(cluster.call("/meta/cluster_status")["appliedIndex"])

    # Tracing slows everything down, which changes the size of batches. So entries are counted without it.
    before = entries()
    work()
    figures: Figures = {"log entries": entries() - before}
    pids = [pid for replica in cluster.replicas for pid in with_descendants(replica.pid)]
    summary = cluster.directory / "strace"
    command = ["strace", "-qfc", "--summary-columns=name,calls", f"--output={summary}", *(f"-p{pid}" for pid in pids)]
    with subprocess.Popen(command) as strace:
        try:
            wait_until("strace", lambda: "TracerPid:\t0" not in Path(f"/proc/{pids[-1]}/status").read_text())
            work()
        finally:
            strace.send_signal(signal.SIGINT)
    rows = [line.split() for line in summary.read_text().splitlines()]
    counts = {row[0]: int(row[1]) for row in rows if row[1].isdecimal()}
    print(f"{name}:", *(f"{call} {number / calls:.1f}," for call, number in counts.items() if number >= calls / 4))
    figures |= {"syncs": counts.get("fdatasync", 0) + counts.get("fsync", 0), "system calls": counts["total"]}
    return {f"{name}: {what}": number / calls for what, number in figures.items()}
