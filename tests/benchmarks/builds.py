#!/usr/bin/env python3
"""Compares the rates of `stint bench life` and `stint bench submit` between two release builds.

    tests/benchmarks/builds.py OLD_STINT NEW_STINT [ROUNDS]

The ratio between two clusters varies by several percent, and a VM's speed drifts. So each round starts new clusters,
and loads them in the order A, B, B, A. The builds take turns as A. Takes half an hour.

Needs an idle machine.
"""

import json
import math
import statistics
import sys

from harness import Cluster

ROUNDS = 20
SECONDS = 3
RATES = {"life": "doneInAllPerSecond", "submit": "submitPerSecond"}


def rate(cluster: Cluster, load: str) -> float:
    report = cluster.cli("bench", load, f"--seconds={SECONDS}", "--keep", "--json=-")
    return float(json.loads(report)["figures"][RATES[load]])


def measure_round(programs: tuple[str, str], client: str) -> dict[str, tuple[float, float]]:
    """Returns the mean rates of both builds for each load."""
    rates = {}
    with Cluster(programs[0]) as first, Cluster(programs[1]) as second:
        for cluster in (first, second):
            # One program loads both builds, because older ones send no idempotency keys.
            cluster.program = client
            cluster.cli("job", "submit", "noop", "--wait")
        for load in RATES:
            a, b, c, d = (rate(cluster, load) for cluster in (first, second, second, first))
            rates[load] = (a + d) / 2, (b + c) / 2
    return rates


def summary(pairs: list[tuple[float, float]]) -> str:
    """Formats the mean rates, and the geometric mean of the rounds' ratios with two standard errors to each side."""
    logs = [math.log(new / old) for old, new in pairs]
    mean, margin = statistics.mean(logs), 2 * statistics.stdev(logs) / math.sqrt(len(logs))
    old, new = (statistics.mean(rates) for rates in zip(*pairs, strict=True))
    low, ratio, high = (math.exp(mean + side * margin) for side in (-1, 0, 1))
    return f"old {old:,.0f}/s, new {new:,.0f}/s, ratio {ratio:.3f} ({low:.3f} to {high:.3f})"


def main() -> None:
    programs, count = sys.argv[1:3], " ".join(sys.argv[3:]) or str(ROUNDS)
    if len(programs) != 2 or not count.isdigit() or int(count) < 2:
        sys.exit("usage: builds.py OLD_STINT NEW_STINT [ROUNDS], with at least 2 rounds")
    old, new = programs
    pairs: dict[str, list[tuple[float, float]]] = {load: [] for load in RATES}
    for number in range(int(count)):
        is_old_first = number % 2 == 0
        for load, (a, b) in measure_round((old, new) if is_old_first else (new, old), client=new).items():
            pairs[load].append((a, b) if is_old_first else (b, a))
        ratios = (f"{load} {measured[-1][1] / measured[-1][0]:.3f}" for load, measured in pairs.items())
        print(f"round {number + 1}:", *ratios, flush=True)
    for load, measured in pairs.items():
        print(f"{load}: {summary(measured)}")


if __name__ == "__main__":
    main()
