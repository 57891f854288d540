#!/usr/bin/env python3
"""Measures how fast `stint job logs` prints and searches output, and warm jobs that each print a line and fail.

    tests/benchmarks/lines.py OLD_STINT NEW_STINT

Needs an idle machine.
"""

import subprocess
from functools import partial

from harness import Cluster, Figures, argument_parser, compare, timed
from shells import submit, wait_for_results

LINES = 1_000_000
JOBS = 2000
JOBS_FILE = f"""
[actions.long]
shell = "seq -f 'line %.0f of the output of a long job' {LINES}"

[actions.failing]
shell = "while echo no such order; echo 1 >&0; read -r next; do :; done"
reuse = 1000000
max_running = 4
"""


def measure(program: str) -> Figures:
    with Cluster(program) as cluster:

        def seconds(*arguments: str) -> float:
            command = cluster.command("job", "logs", *arguments)
            return timed(partial(subprocess.run, command, capture_output=True, check=True))

        def fail() -> None:
            submit(cluster, "failing", JOBS)
            wait_for_results(cluster)

        cluster.apply(JOBS_FILE)
        long = cluster.call("/jobs", {"action": "long"})["id"]
        wait_for_results(cluster)
        assert int(cluster.call(f"/jobs/{long}")["lineCount"]) == LINES
        fail()
        return {
            "failing warm jobs, 1/s": JOBS / timed(fail),
            "printing a million lines, s": seconds(long),
            "--grep for each job, ms": 1000 * seconds("--grep=order", "--action=failing", f"--jobs={JOBS}") / JOBS,
        }


if __name__ == "__main__":
    options = argument_parser(__doc__).parse_args()
    compare(options.old, options.new, options.rounds, measure)
