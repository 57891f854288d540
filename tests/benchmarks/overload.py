#!/usr/bin/env python3
"""Measures bursts of jobs with the settings of `stint dev`, against the same commands run without stint.

    tests/benchmarks/overload.py STINT [SCENARIO...]

It fails unless every burst reaches 80 % of the plain rate with no lost lease, no election and no read of a second or
more.

Needs an idle machine, and the `stint` package in this interpreter.
"""

import json
import math
import os
import shlex
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness import Cluster

SECONDS = 30
JOBS = 2000
RATE_MIN = 0.8
READ_SECONDS_MAX = 1.0
CORES = len(os.sched_getaffinity(0))
SETTINGS = ["worker.lease_ttl=5s", "worker.drain_limit=2s", f"worker.cores={math.ceil(CORES / 3)}"]
FUNCTIONS = "import stint\n@stint.job()\ndef function() -> int:\n    return 1\n"


@dataclass
class Scenario:
    """A command, and how many copies of it the machine can run at once. The jobs belong to `actions` actions."""

    shell: str
    parallel: int
    is_remote: bool = False
    actions: int = 1


def scenarios() -> dict[str, Scenario]:
    python = shlex.quote(sys.executable)
    spin = f"exec {python} -Sc 'import time\nwhile time.process_time() < 0.3: pass'"
    available = next(line for line in Path("/proc/meminfo").read_text().splitlines() if "MemAvailable" in line)
    gibibytes = int(available.split()[1]) >> 20
    return {
        "cpu": Scenario(spin, CORES),
        "remote": Scenario(spin, CORES, is_remote=True),
        "actions": Scenario(spin, CORES, actions=500),
        "disk": Scenario("f=$(mktemp -p .); dd if=/dev/zero of=$f bs=1M count=200 conv=fsync status=none; rm $f", 2),
        "memory": Scenario(f"exec {python} -Sc 'import time\nb = b\"x\" * 2**30\ntime.sleep(8)'", gibibytes * 9 // 10),
        "python": Scenario(f"exec {python} -m stint run functions:function", CORES),
    }


def plain_rate(scenario: Scenario, work: Path) -> float:
    """Returns the commands completed per second without stint."""
    start = time.monotonic()
    # Like a job, inherit no settings. With PYTHONDONTWRITEBYTECODE, Python would compile its imports every time.
    environment = {"PATH": os.environ["PATH"], "STINT_RESULT": str(work / "result")}

    def loop(_: int) -> float:
        done = 0
        while time.monotonic() < start + SECONDS:
            subprocess.run(scenario.shell, shell=True, check=True, cwd=work, env=environment, stdin=subprocess.DEVNULL)
            done += 1
        return done / (time.monotonic() - start)

    with ThreadPoolExecutor(scenario.parallel) as pool:
        return sum(pool.map(loop, range(scenario.parallel)))


def count_jobs(cluster: Cluster, status: str) -> int:
    request = {"operation": "delete", "dryRun": True, "filter": {"status": status}}
    return int(cluster.call("/jobs/bulk", request)["matched"])


def finish_started_jobs(cluster: Cluster) -> None:
    """Lets the work in progress count, as it does without stint."""
    for worker in cluster.call("/workers")["workers"]:
        cluster.call(f"/workers/{worker['id']}/drain", {})
    for _ in range(SECONDS * 5):
        if count_jobs(cluster, "running") == 0:
            return
        time.sleep(0.2)


def measure(stint: str, name: str, scenario: Scenario, work: Path) -> bool:
    """Runs one burst, prints its figures, and returns whether it met the target."""
    (work / "functions.py").write_text(FUNCTIONS)
    keys = f"shell = {json.dumps(scenario.shell)}\nworking_dir = {json.dumps(str(work))}\n"
    keys += 'where = "remote"\n' if scenario.is_remote else ""
    actions = "".join(f"[actions.burst{number}]\n{keys}" for number in range(scenario.actions))
    plain = plain_rate(scenario, work)
    with Cluster(stint, settings=SETTINGS, config="" if scenario.is_remote else actions, directory=work) as cluster:
        call = cluster.call
        if scenario.is_remote:
            cluster.add_remote_worker(labels=["remote=true"])
            cluster.apply(actions)
        term = call("/meta/cluster_status")["term"]
        end = time.monotonic() + SECONDS
        call("/jobs/batch", {"jobs": [{"action": f"burst{number % scenario.actions}"} for number in range(JOBS)]})
        slowest = 0.0
        while (began := time.monotonic()) < end:
            call("/jobs?status=waiting&limit=1")
            slowest = max(slowest, time.monotonic() - began)
            time.sleep(0.5)
        finish_started_jobs(cluster)
        seconds = SECONDS + time.monotonic() - end
        done, failed = count_jobs(cluster, "done"), count_jobs(cluster, "error")
        elections = call("/meta/cluster_status")["term"] - term
        lost = sum(worker["epoch"] != 1 or worker["status"] != "running" for worker in call("/workers")["workers"])
    ratio = done / seconds / plain
    print(
        f"{name}: {done} done in {seconds:.0f} s, {plain * seconds:.0f} without stint ({ratio:.0%}); "
        f"{failed} failed, {lost} lost leases, {elections} elections, slowest read {slowest:.2f} s",
        flush=True,
    )
    return ratio >= RATE_MIN and slowest < READ_SECONDS_MAX and failed == lost == elections == 0


def print_warnings(work: Path) -> None:
    for log in sorted(work.glob("*/log")):
        for line in log.read_text(errors="replace").splitlines():
            if " WARN " in line or " ERROR " in line:
                print(f"{log.parent.name}: {line}", flush=True)


def main() -> int:
    known = scenarios()
    if len(sys.argv) < 2 or not set(sys.argv[2:]) <= set(known):
        sys.exit(f"{__doc__}\nScenarios: {', '.join(known)}")
    missed = []
    for name in sys.argv[2:] or known:
        with tempfile.TemporaryDirectory() as work:
            if not measure(sys.argv[1], name, known[name], Path(work)):
                missed.append(name)
                print_warnings(Path(work))
    if missed:
        print(f"missed the target: {', '.join(missed)}")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
