"""Compares stint with Nomad and Celery. Exits with 1 if stint loses a job or lets two of its runs overlap."""

import argparse
import json
import os
import platform
import shutil
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from datetime import date
from importlib.metadata import version
from pathlib import Path
from typing import Any

import report
from faults import FAULTS, SHORT_JOBS, SYSTEMS, Result
from hosts import HERE, result_of, sandbox
from nomad_system import without_leftover_cgroups

# How many trials of a system run together, and how many seconds apart they begin. Nomad needs so much CPU time to start
# a job that two cores keep up only if one trial submits jobs at a time.
PACING = {"stint": (6, 1.2), "Nomad": (3, SHORT_JOBS + 2), "Celery": (6, 1.2)}
# A trial whose jobs ran slower than this says more about the machine than about the system.
SLOWDOWN_MAX = 1.1


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser("compare-rivals", description=__doc__)
    parser.add_argument("stint", type=os.path.abspath, help="the program to measure, from a release build")
    parser.add_argument("--out", type=Path, default=HERE.parents[2] / "docs/reference/comparison", metavar="DIR")
    parser.add_argument("--system", action="append", choices=SYSTEMS, help="only this system")
    parser.add_argument("--fault", action="append", choices=FAULTS, help="only this fault")
    parser.add_argument("--keep", action="store_true", help="keep the systems' logs and the jobs' files")
    arguments = parser.parse_args()
    if not os.access(arguments.stint, os.X_OK):
        parser.error(f"{arguments.stint} is not an executable: run `cargo build --profile dist -p stint`")
    if os.geteuid() != 0:
        parser.error("creating network namespaces needs root")
    return arguments


def run_faults(arguments: argparse.Namespace, work: Path) -> dict[str, dict[str, Any]]:
    results: dict[str, dict[str, Any]] = {fault: {} for fault in arguments.fault or FAULTS}
    for system in dict.fromkeys(arguments.system or SYSTEMS):
        print(f"faults: {system}", file=sys.stderr)
        together, stagger = PACING[system]
        for first in range(0, len(results), together):
            faults = list(results)[first : first + together]
            for fault, result in run_trials(arguments.stint, system, faults, stagger, work):
                results[fault][system] = result
                if result["slowdown"] > SLOWDOWN_MAX:
                    print(
                        f"warning: the machine was overloaded during {fault}; repeat it with --fault", file=sys.stderr
                    )
    return results


def run_trials(stint: str, system: str, faults: list[str], stagger: float, work: Path) -> list[tuple[str, Any]]:
    with ExitStack() as stack:
        trials = {
            fault: stack.enter_context(sandbox("faults.py", work / f"{system}-{fault}", stint, system, fault))
            for fault in faults
        }
        for fault, trial in trials.items():
            if not (trial.stdout and trial.stdout.readline()):
                raise RuntimeError(f"{system} did not start; the logs are in {work / f'{system}-{fault}'}")
        for trial in trials.values():
            print("begin", file=trial.stdin, flush=True)
            time.sleep(stagger)
        return [(fault, result_of(trial, work / f"{system}-{fault}")) for fault, trial in trials.items()]


def save(file: Path, stint: str, results: object) -> None:
    def first_line(*command: str) -> str:
        return subprocess.check_output(command, text=True).splitlines()[0]

    models = (line for line in Path("/proc/cpuinfo").read_text().splitlines() if line.startswith("model name"))
    setup = {
        "date": date.today().isoformat(),
        "processor": next(models, platform.machine()).rpartition(": ")[2],
        "cores": len(os.sched_getaffinity(0)),
        "versions": [
            first_line(stint, "--version"),
            first_line("nomad", "version"),
            first_line("redis-server", "--version").partition(" sha=")[0],
            f"Celery {version('celery')}",
            f"Python {platform.python_version()}",
        ],
    }
    file.write_text(json.dumps({"setup": setup, "results": results}, indent=1) + "\n")


def main() -> int:
    arguments, work = parse_arguments(), Path(tempfile.mkdtemp(prefix="rivals-"))
    arguments.out.mkdir(parents=True, exist_ok=True)
    with without_leftover_cgroups():
        results = run_faults(arguments, work)
    save(arguments.out / "faults.json", arguments.stint, results)
    trials = {fault: {name: Result(**each) for name, each in row.items()} for fault, row in results.items()}
    report.plot(trials, arguments.out / "faults.svg")
    print(*report.fault_table(trials), sep="\n")
    ours = {fault: row["stint"] for fault, row in trials.items() if "stint" in row}
    broken = [fault for fault, result in ours.items() if result.lost or result.overlapped]
    if broken:
        print(f"stint lost a job or overlapped its runs: {', '.join(broken)}", file=sys.stderr)
    if broken or arguments.keep:
        print(f"the logs and the jobs' files are in {work}", file=sys.stderr)
    else:
        shutil.rmtree(work)
    return 1 if broken else 0


if __name__ == "__main__":
    sys.exit(main())
