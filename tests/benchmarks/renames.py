#!/usr/bin/env python3
"""Measures a rename against an edit beside many waiting jobs, and fails if it costs more than twice as much.

    tests/benchmarks/renames.py STINT

Half of the jobs belong to the action that is renamed, and the others are the runs and steps of a workflow that calls it.
The two operations take turns on one replica, and each begins when the replica is idle.

Needs an idle machine.
"""

import argparse
import json
import statistics
import sys
import time
from functools import partial

from harness import Cluster, format_figure, timed, wait_until
from history import BATCH_JOBS, submit

RATIO_MAX = 2
ROUNDS = 15
FLOW = "actions.flow.steps.first.action"


def declare(cluster: Cluster, number: int, keys: str) -> None:
    cluster.call("/declarations", {"text": f"{FLOW} = 'n{number}'\n[actions.n{number}]\n{keys}"})


def wait_until_idle(cluster: Cluster) -> None:
    def is_idle() -> bool:
        before = cluster.call("/meta/cluster_status")["appliedIndex"]
        time.sleep(0.1)
        return bool(cluster.call("/meta/cluster_status")["appliedIndex"] == before)

    wait_until("an idle replica", is_idle)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--jobs", type=int, default=400_000)
    args = parser.parse_args()
    with Cluster(args.program, size=1) as cluster:
        declare(cluster, 0, "shell = 'true'")
        # A run counts twice, because its step is a job too.
        for action, count in (("n0", args.jobs // 2), ("flow", args.jobs // 4)):
            cluster.cli("queue", "pause", action)
            for submitted in range(0, count, BATCH_JOBS):
                submit(cluster, {"action": action}, min(BATCH_JOBS, count - submitted))
        edits: list[float] = []
        renames: list[float] = []
        for number in range(ROUNDS):
            script = f"shell = {json.dumps(f'echo {number}')}"
            wait_until_idle(cluster)
            edits.append(timed(partial(declare, cluster, number, script)))
            wait_until_idle(cluster)
            renames.append(timed(partial(declare, cluster, number + 1, f"{script}\nrenamed_from = 'n{number}'")))
    edit, rename = statistics.median(edits), statistics.median(renames)
    print(f"edit {format_figure(edit * 1000)} ms, rename {format_figure(rename * 1000)} ms, ratio {rename / edit:.2f}")
    return int(rename > RATIO_MAX * edit)


if __name__ == "__main__":
    sys.exit(main())
