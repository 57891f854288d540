"""Prints Nomad's rate of jobs that each start a shell, as the median of some rounds. shells.py runs this script."""

import json
import statistics
import sys
import tempfile
import time
from pathlib import Path

from hosts import Network, result_of, sandbox, wait_until
from nomad_system import Nomad, without_leftover_cgroups

# Nomad starts this many in about ten seconds.
SHELLS = 80
# The pause before a round, in which Nomad finishes its bookkeeping.
SETTLE_SECONDS = 1


def main(rounds: str) -> None:
    with tempfile.TemporaryDirectory() as work, without_leftover_cgroups():
        directory = Path(work, "nomad")
        with sandbox("nomad_shells.py", directory, rounds) as process:
            print(result_of(process, directory))


def measure_in_sandbox(directory: str, rounds: str) -> None:
    network, counter = Network(Path(directory)), Path(directory, "counter")
    try:
        nomad = Nomad(network, remote_workers=0)
        nomad.declare_shell(f"echo >> '{counter}'")
        rate = statistics.median(shell_rate(nomad, counter) for _ in range(int(rounds)))
        Path(directory, "result.json").write_text(json.dumps(rate))
    finally:
        network.terminate()


def shell_rate(nomad: Nomad, counter: Path) -> float:
    time.sleep(SETTLE_SECONDS)
    counter.write_bytes(b"")
    started = time.perf_counter()
    nomad.start_shells(SHELLS)
    wait_until(f"{SHELLS} shells", lambda: counter.stat().st_size >= SHELLS, seconds=300, pause=0.01)
    return SHELLS / (time.perf_counter() - started)


if __name__ == "__main__":
    (main if len(sys.argv) == 2 else measure_in_sandbox)(*sys.argv[1:])
