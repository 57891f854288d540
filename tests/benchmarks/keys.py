#!/usr/bin/env python3
"""Measures what idempotency keys cost as one cluster's history grows.

    tests/benchmarks/keys.py STINT

The history consists of jobs with random keys, which is the worst case. At each size, jobs with and without keys take
turns, and each figure is also shown as a ratio to the same jobs without keys. CPU time and bytes are those of all
replicas.

Needs an idle machine, and 0.8 GB of disk on each replica for each million jobs.
"""

import argparse
import json
import os
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness import Cluster, format_figure, timed
from history import BATCH_JOBS, Keys, fill

# The batch size for filling the history, at which random keys are fastest.
FILL_BATCH_JOBS = 1_000


@dataclass
class Cost:
    jobs: float = 0
    seconds: float = 0
    cpu_seconds: float = 0
    written_bytes: float = 0

    def add(self, other: "Cost") -> None:
        for name, value in vars(other).items():
            setattr(self, name, getattr(self, name) + value)

    def figures(self) -> list[float]:
        return [self.jobs / self.seconds, 1e6 * self.cpu_seconds / self.jobs, self.written_bytes / self.jobs]


def measure(cluster: Cluster, options: argparse.Namespace) -> dict[tuple[str, Keys], Cost]:
    loads: dict[tuple[str, Keys], Callable[[], Cost]] = {}
    for size in (FILL_BATCH_JOBS, BATCH_JOBS):
        for keys in Keys:
            loads[f"batches of {size:,}", keys] = partial(run_batches, cluster, options.sample, keys, size)
    for name, flags in {"single jobs": [], "single jobs that print": ["--print", "--clients=1"]}.items():
        # The key that a client generates for a single job is random.
        for keys, flag in {Keys.NONE: ["--no-keys"], Keys.GENERATED: []}.items():
            loads[name, keys] = partial(run_singles, cluster, [f"--seconds={options.seconds}", *flags, *flag])
    costs: dict[tuple[str, Keys], Cost] = defaultdict(Cost)
    order = list(loads)
    for _ in range(options.rounds):
        for load in order:
            costs[load].add(loads[load]())
        order.reverse()
    return costs


def run_batches(cluster: Cluster, jobs: int, keys: Keys, size: int) -> Cost:
    cpu_before, written_before = read_usage(cluster)
    seconds = timed(partial(fill, cluster, jobs, keys, size))
    cpu, written = read_usage(cluster)
    return Cost(jobs, seconds, cpu - cpu_before, written - written_before)


def run_singles(cluster: Cluster, flags: list[str]) -> Cost:
    figures = json.loads(cluster.cli("bench", "life", "--keep", "--json=-", *flags))["figures"]
    jobs = figures["done"]
    cpu_seconds = jobs * figures["cpuOfReplicasMs"] / 1000
    return Cost(jobs, jobs / figures["doneInAllPerSecond"], cpu_seconds, jobs * figures["writtenBytes"])


def read_usage(cluster: Cluster) -> tuple[float, int]:
    """Returns the CPU seconds and written bytes of all replicas."""
    ticks = written = 0
    for replica in cluster.replicas:
        ticks += sum(map(int, Path(f"/proc/{replica.pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
        written += int(Path(f"/proc/{replica.pid}/io").read_text().partition("write_bytes:")[2].split()[0])
    return ticks / os.sysconf("SC_CLK_TCK"), written


def report(history: int, costs: dict[tuple[str, Keys], Cost]) -> None:
    print(f"\n| after {history:,} jobs | keys | jobs/s | CPU per job, µs | bytes written per job |\n{'|---' * 5}|")
    for (name, keys), cost in costs.items():
        pairs = zip(cost.figures(), costs[name, Keys.NONE].figures(), strict=True)
        cells = (format_figure(value) + (f" ({value / base:.2f})" if base else "") for value, base in pairs)
        print("|", " | ".join([name, keys, *cells]), "|", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM", type=os.path.abspath)
    parser.add_argument("--jobs", type=int, nargs="+", default=[1_000_000, 10_000_000], help="default: %(default)s")
    parser.add_argument("--rounds", type=int, default=4, help="default: %(default)s")
    parser.add_argument("--sample", type=int, default=50_000, help="jobs in a turn of batches; default: %(default)s")
    parser.add_argument("--seconds", type=int, default=2, help="length of a turn of single jobs; default: %(default)s")
    parser.add_argument("--replicas", type=int, default=3, help="default: %(default)s")
    options = parser.parse_args()
    with Cluster(options.program, size=options.replicas) as cluster:
        history = 0
        for size in sorted(options.jobs):
            fill(cluster, size - history, Keys.RANDOM, FILL_BATCH_JOBS)
            history = max(history, size)
            costs = measure(cluster, options)
            report(history, costs)
            history += int(sum(cost.jobs for cost in costs.values()))


if __name__ == "__main__":
    main()
