"""Compares the speed of an application that has one asynchronous handler with BullMQ, and prints what a job costs.

Each row starts three replicas, and one rival worker with a Redis server that syncs every write. After a round that
warms both up, they take turns. Exits with 1 if a row could not be measured, but not if it misses its requirement.
"""

import argparse
import os
import statistics
import sys
import traceback
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness import Figures, format_figure

import costs
from speed_systems import ENTRIES, MEDIAN, MEMORY, PARTS, ROUND_TRIP_MS, SECONDS, System, start_rival, start_stint

SYSTEM_CALLS, ALLOCATIONS = "system calls", "allocations"
# A probe slows each allocation down, so that round has this fraction of the jobs.
PROBED_DIVISOR = 5


@dataclass(frozen=True)
class Row:
    name: str
    jobs: int
    required: float
    """The lowest rate, or for one caller the longest time, as a multiple of BullMQ's."""
    callers: int = 0
    bytes: int = 0
    ms: int = 0
    at_once: int = 0
    """The limit on running jobs in the whole cluster, if any."""
    required_memory: float = 0

    @property
    def command(self) -> str:
        """The line for a caller. It submits batches of 1,000 jobs, or with `callers` makes that many calls at a time.

        It answers with the seconds until it had all results, and the median milliseconds of a call.
        """
        return f"{self.jobs} {self.callers} {self.bytes} {self.ms}"

    def speed(self, figures: Figures) -> float:
        return figures[MEDIAN] if self.callers == 1 else self.jobs / figures[SECONDS]

    def describe(self, figures: Figures) -> str:
        memory = f", {format_figure(figures[MEMORY])} MiB" if self.required_memory else ""
        return format_figure(self.speed(figures)) + (" ms" if self.callers == 1 else "/s") + memory


ROWS = {
    "batches": Row("{jobs:,} jobs in batches", 10_000, 1),
    "large": Row("the same with 4 KB each", 10_000, 1, bytes=4096),
    "callers": Row("32 callers, each with one call at a time", 6_400, 1.5, callers=32),
    "short-waits": Row("jobs that wait 20 ms, 20 at once", 2_000, 0.9, ms=20, at_once=20),
    "long-waits": Row("jobs that wait 1 s, 500 at once", 500, 1, ms=1000, at_once=500, required_memory=1.5),
    "one": Row("one call, p50", 1_000, 2, callers=1),
}
# The figures of each system, with stint first.
Measured = dict[str, Figures]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("compare-rivals --speed", description=__doc__, allow_abbrev=False)
    add = parser.add_argument
    add("stint", type=os.path.abspath, help="the program to measure; counting allocations needs its symbols")
    add("--language", choices=["typescript", "python", "go"], default="typescript", help="default: %(default)s")
    add("--concurrency", type=int, default=100, help="stint's; a row with a limit uses that, unless this is 1")
    add("--distant", action="store_true", help=f"one worker, with a round trip of {ROUND_TRIP_MS} ms; also the rival's")
    add("--rival", choices=["BullMQ", "Celery", "none"], default="BullMQ", help="Celery has the first and the last row")
    add("--row", action="append", choices=ROWS, help="only this row")
    add("--rounds", type=int, default=3, help="default: %(default)s")
    add("--scale", type=float, default=1, help="multiplies the number of jobs")
    add("--no-counts", action="store_true", help="omits the two rounds that count system calls and allocations")
    add("--tools", type=Path, required=True, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not os.access(options.stint, os.X_OK):
        parser.error(f"{options.stint} is not an executable: run `cargo build --profile dist -p stint`")
    return options


def measure(options: argparse.Namespace, row: Row, allocations: list[str]) -> Measured:
    keys = {"max_running": row.at_once} if row.at_once else {}
    if options.concurrency > 1:
        keys["concurrency"] = row.at_once or options.concurrency
    with ExitStack() as stack:
        stint = start_stint(stack, options.stint, options.tools, options.language, keys, is_distant=options.distant)
        systems = {"stint": stint}
        if (rival := options.rival) != "none":
            systems[rival] = start_rival(stack, rival, options.tools, row.at_once or 100, is_distant=options.distant)
        rounds: dict[str, list[Figures]] = {name: [] for name in systems}
        for _ in range(1 + options.rounds):
            for name, system in systems.items():
                rounds[name].append(system.run(row.command))
        measured = {
            name: {key: statistics.median(each[key] for each in timed) for key in warm_up}
            for name, (warm_up, *timed) in rounds.items()
        }
        for name, system in {} if options.no_counts else systems.items():
            measured[name] |= count(row, system, [] if system.worker else allocations)
        return measured


def count(row: Row, system: System, allocations: list[str]) -> Figures:
    """Returns the counts that are available. `allocations` has the events for those."""
    figures: Figures = {}
    try:
        figures[SYSTEM_CALLS] = costs.count(costs.SYSTEM_CALLS, system.processes(), partial(system.run, row.command))
        if allocations:
            short = replace(row, jobs=max(row.jobs // PROBED_DIVISOR, 1))
            total = costs.count(allocations, system.servers, partial(system.run, short.command))
            figures[ALLOCATIONS] = total * row.jobs / short.jobs
    except (OSError, RuntimeError) as error:
        print(f"warning: a count is missing: {error}", file=sys.stderr)
    return figures


def verdict(row: Row, ours: Figures, theirs: Figures) -> list[str]:
    """Returns the ratios, their requirements, and whether all are met."""
    ratio = row.speed(ours) / row.speed(theirs)
    checks = [(ratio, "at most" if row.callers == 1 else "at least", row.required)]
    if row.required_memory:
        checks.append((ours[MEMORY] / theirs[MEMORY], "memory at most", row.required_memory))
    is_met = all(got >= bound if word == "at least" else got <= bound for got, word, bound in checks)
    return [
        "; ".join(f"{got:.2f}" for got, _, _ in checks),
        "; ".join(f"{word} {bound}" for _, word, bound in checks),
        "yes" if is_met else "NO",
    ]


def report(options: argparse.Namespace, results: dict[Row, Measured]) -> None:
    def table(heads: list[str], lines: list[list[str]]) -> None:
        print("", *("| " + " | ".join(each) + " |" for each in [heads, ["---"] * len(heads), *lines]), sep="\n")

    place, is_judged = "a distant worker" if options.distant else "three workers", options.rival == "BullMQ"
    print(f"\n{options.language}, concurrency {options.concurrency}, {place}; medians of {options.rounds} rounds")
    speeds, per_job = [], []
    for row, measured in results.items():
        name = row.name.format(jobs=row.jobs)
        speeds.append(
            [name, *map(row.describe, measured.values()), *(verdict(row, *measured.values()) if is_judged else [])]
        )
        for system, figures in measured.items():
            times = [figures[part] / row.jobs for part in PARTS]
            counts = [figures.get(key, 0) / row.jobs or None for key in (ENTRIES, SYSTEM_CALLS, ALLOCATIONS)]
            per_job.append([name, system, *map(format_figure, [sum(times), *times, figures[MEMORY], *counts])])
    rivals = [] if options.rival == "none" else [options.rival]
    table(["work", "stint", *rivals, *(["ratio", "required", "met"] if is_judged else [])], speeds)
    heads = ["CPU, ms", "replicas and workers, or Redis", "handler's processes", "caller", "MiB on a worker"]
    table(["for each job", "system", *heads, "log entries", SYSTEM_CALLS, ALLOCATIONS], per_job)
    print("\nMemory is the resident size of the handler's processes and their guardians, on the worker with the most.")
    print("System calls are those of all processes but the caller, and allocations those of the replicas and workers.")


def main() -> int:
    options, results = parse_arguments(), {}
    names = options.row or (["batches", "one"] if options.rival == "Celery" else list(ROWS))
    rows = [replace(ROWS[name], jobs=max(round(ROWS[name].jobs * options.scale), 1)) for name in dict.fromkeys(names)]
    with ExitStack() as stack:
        try:
            allocations = [] if options.no_counts else stack.enter_context(costs.allocation_events(options.stint))
        except (OSError, RuntimeError) as error:
            print(f"warning: allocations are not counted: {error}", file=sys.stderr)
            allocations = []
        for row in rows:
            try:
                results[row] = measure(options, row, allocations)
            except Exception:
                traceback.print_exc()
                continue
            figures = (f"{system} {row.describe(each)}" for system, each in results[row].items())
            print(f"{row.name.format(jobs=row.jobs)}: {'; '.join(figures)}", file=sys.stderr)
    report(options, results)
    return 0 if len(results) == len(rows) else 1


if __name__ == "__main__":
    sys.exit(main())
