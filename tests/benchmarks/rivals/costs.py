"""Reads the CPU time and memory of processes, and counts their system calls and allocations.

It uses the kernel's counters. `strace` would slow the work down so much that timers and batches change the counts.
"""

import os
import subprocess
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from harness import run

SYSTEM_CALLS = ["raw_syscalls:sys_enter"]
# The entry points of jemalloc that Rust's allocator calls.
ALLOCATORS = ["_rjem_malloc", "_rjem_calloc", "_rjem_realloc", "_rjem_mallocx", "_rjem_rallocx"]


def read(path: Path) -> str:
    """Returns a file of /proc, or nothing if its process has exited."""
    with suppress(OSError):
        return path.read_text()
    return ""


def descendants(pid: int) -> list[int]:
    children = []
    with suppress(OSError):
        children = [int(it) for task in Path(f"/proc/{pid}/task").iterdir() for it in read(task / "children").split()]
    return [each for child in children for each in (child, *descendants(child))]


def trees(pids: Iterable[int]) -> list[int]:
    return [each for pid in pids for each in (pid, *descendants(pid))]


def cpu_ms(pids: Iterable[int], *, with_exited_children: bool = True) -> float:
    rows = (read(Path(f"/proc/{pid}/stat")).rpartition(")")[2].split() for pid in pids)
    ticks = sum(int(field) for row in rows for field in row[11 : 15 if with_exited_children else 13])
    return ticks * 1000 / os.sysconf("SC_CLK_TCK")


def resident_mib(pids: Iterable[int]) -> float:
    pages = sum(int(field) for pid in pids for field in read(Path(f"/proc/{pid}/statm")).split()[1:2])
    return pages * os.sysconf("SC_PAGE_SIZE") / 2**20


def count(events: list[str], pids: list[int], work: Callable[[], object]) -> int:
    """Returns the number of these events during the work. Raises `RuntimeError` if `perf` cannot count them."""
    # The counters run for as long as `cat`, which shows that it has started by answering.
    command = ["perf", "stat", "-x,", f"--event={','.join(events)}", f"--pid={','.join(map(str, pids))}", "--", "cat"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe, text=True, bufsize=1) as perf:
        assert perf.stdin and perf.stdout
        perf.stdin.write("\n")
        if perf.stdout.readline():
            work()
        summary = perf.communicate()[1]
    if perf.returncode != 0:
        raise RuntimeError(f"perf needs root and the kernel's tracepoints: {summary}")
    rows = [line.split(",") for line in summary.splitlines()]
    return sum(int(row[0]) for row in rows if row[0].isdigit())


@contextmanager
def allocation_events(program: str) -> Iterator[list[str]]:
    """Yields an event for each allocating function of the program. Raises `RuntimeError` if it has no symbols."""
    symbols = run(["nm", "--defined-only", "--no-sort", "--format=just-symbols", program]).split()
    events = {name: f"stint{os.getpid()}:{name.strip('_')}" for name in ALLOCATORS if name in symbols}
    if not events:
        raise RuntimeError(f"{program} has no symbols, which the profile `dist` keeps")
    # A probe costs nothing until `perf stat` counts it.
    run(["perf", "probe", "--no-demangle", f"--exec={program}", *(f"--add={it}={name}" for name, it in events.items())])
    try:
        yield list(events.values())
    finally:
        run(["perf", "probe", f"--del=stint{os.getpid()}:*"])
