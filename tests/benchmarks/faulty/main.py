"""Causes each fault in a new cluster, and prints what the callers saw. See tests/benchmarks/faulty-replica."""

import argparse
import math
import os
import sys
import time
from collections import Counter
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from http.client import HTTPException
from pathlib import Path

import grpc
from callers import CALLERS, PUBLIC_URL, Caller, Callers
from faults import FAULTS, Fault, cluster_on_hosts, create_bridge, overload
from harness import Cluster, Replica, wait_until

# The target applies to the calls that start this long after the fault.
GRACE_SECONDS = 2
SLOW_SECONDS = 1
WARM_UP_SECONDS = 2
THREADS_MAX = 400
PAGE_JOBS = 500
# As in `stint dev`, the lease is half the default, and the four workers share the machine's cores.
WORKER = ["worker.lease_ttl=5s", f"worker.cores={math.ceil(len(os.sched_getaffinity(0)) / 4)}"]
SETTINGS = [*WORKER, f"replica.public_url={PUBLIC_URL}"]


@dataclass
class Call:
    caller: str
    mark: str
    started: float
    seconds: float
    error: str


def main() -> None:
    parser = argparse.ArgumentParser(prog="faulty-replica")
    parser.add_argument("program", metavar="STINT")
    parser.add_argument("faults", metavar="FAULT", nargs="*", help=f"default: {', '.join(FAULTS)}")
    parser.add_argument("--seconds", type=float, default=22, help="the length of a fault; default: %(default)s")
    parser.add_argument("--rate", type=float, default=10, help="each caller's calls a second; default: %(default)s")
    parser.add_argument("--via", action="append", choices=CALLERS, help="default: all")
    options = parser.parse_intermixed_args()
    if unknown := set(options.faults) - set(FAULTS):
        parser.error(f"unknown faults: {', '.join(unknown)}")
    create_bridge()
    outweigh_jobs()
    misses = []
    print(
        f"Failed calls and the 99th percentile from {GRACE_SECONDS} s on. In brackets, the calls that failed earlier.\n"
    )
    for number, name in enumerate(options.faults or FAULTS):
        directory = Path(name).resolve()
        directory.mkdir()
        with cluster_on_hosts(options.program, directory, SETTINGS) as cluster:
            row, problems = measure(cluster, FAULTS[name], options)
            misses += [f"MISSED: {name}: {problem}" for problem in problems]
            misses += warnings(directory) if problems else []
        if number == 0:
            print(f"| {' | '.join(row)} |\n|{'---|' * len(row)}")
        print(f"| {' | '.join(row.values())} |", flush=True)
    print("", *misses or ["All rows meet the target."], sep="\n")
    sys.exit(bool(misses))


def outweigh_jobs() -> None:
    """Gives the callers and proxies the CPU time that they would have on their own hosts.

    Linux can share the cores by session, and each job has one. So does each replica, with the usual weight.
    """
    os.setsid()
    if (weight := Path("/proc/self/autogroup")).exists():
        weight.write_text("-20")


def measure(cluster: Cluster, fault: Fault, options: argparse.Namespace) -> tuple[dict[str, str], list[str]]:
    """Returns the fault's row of the table, and the missed targets."""
    victim, healthy = choose_victim(cluster, fault)
    with ExitStack() as stack:
        callers = Callers(cluster, stack).start(options.via or CALLERS)
        for name, caller in callers.items():
            wait_until(name, partial(succeeds, caller))
        term = healthy.call("/meta/cluster_status")["term"]
        pool = stack.enter_context(ThreadPoolExecutor(THREADS_MAX))
        load = pool.submit(generate_load, pool, callers, WARM_UP_SECONDS + options.seconds, options.rate)
        time.sleep(WARM_UP_SECONDS)
        fault.cause(cluster, victim)
        began, election = time.monotonic(), "-"
        if fault.hits_leader:
            wait_until("a new leader", partial(has_new_leader, healthy, victim), pause=0.05)
            election = f"{time.monotonic() - began:.1f} s"
        calls = [call.result() for call in load.result()]
    row, problems = {"fault": fault.title, "new leader": election}, []
    for name in callers:
        seconds_max = math.inf if fault.cause is overload else SLOW_SECONDS
        row[name], missed = judge([call for call in calls if call.caller == name], began, seconds_max)
        problems += [f"{name}: {problem}" for problem in missed]
    elections = healthy.call("/meta/cluster_status")["term"] - term
    if elections > fault.hits_leader:
        problems.append(f"{elections} elections")
    for worker in healthy.call("/workers")["workers"]:
        is_healthy = worker["id"] != victim.id or fault.cause is overload
        if is_healthy and (worker["epoch"], worker["status"]) != (1, "running"):
            problems.append(f"worker {worker['id']} lost its lease")
    return row, problems + check_jobs(healthy, calls)


def choose_victim(cluster: Cluster, fault: Fault) -> tuple[Replica, Replica]:
    """Returns the replica that a new remote worker uses and another one. Makes the right one of them the leader."""
    worker = cluster.add_remote_worker([*WORKER, f"tls.ca={cluster.ca}"])
    log = worker.log.read_text().rpartition("is connected to a replica")[2]
    victim = next(replica for replica in cluster.replicas if replica.address in log.partition("\n")[0])
    healthy = next(replica for replica in cluster.replicas if replica is not victim)
    cluster.cli("cluster", "transfer-leader", (victim if fault.hits_leader else healthy).id)
    return victim, healthy


def has_new_leader(healthy: Replica, victim: Replica) -> bool:
    return healthy.call("/meta/cluster_status")["leaderID"] not in ("", victim.id)


def succeeds(caller: Caller) -> bool:
    return not attempt("", caller, "").error


def generate_load(
    pool: ThreadPoolExecutor, callers: dict[str, Caller], seconds: float, rate: float
) -> list[Future[Call]]:
    """Starts calls at a fixed rate, however long they take. Every second one is a submission."""
    calls, began, turns = [], time.monotonic(), list(callers.items())
    for number in range(int(seconds * rate) * len(turns)):
        time.sleep(max(0, began + number / rate / len(turns) - time.monotonic()))
        mark = str(number) if number // len(turns) % 2 else ""
        calls.append(pool.submit(attempt, *turns[number % len(turns)], mark))
    return calls


def attempt(name: str, caller: Caller, mark: str) -> Call:
    started, error = time.monotonic(), ""
    try:
        caller(mark)
    except (OSError, HTTPException, grpc.RpcError) as failure:
        error = " ".join(repr(failure).split())
    return Call(name, mark, started, time.monotonic() - started, error)


def judge(calls: list[Call], began: float, seconds_max: float) -> tuple[str, list[str]]:
    """Returns a caller's cell of the table, and its missed targets."""
    late = [call for call in calls if call.started >= began + GRACE_SECONDS]
    failed = [call for call in late if call.error]
    early = sum(bool(call.error) for call in calls) - len(failed)
    percentile = sorted(call.seconds for call in late)[math.ceil(0.99 * len(late)) - 1]
    problems = [f"at {call.started - began:.1f} s: {call.error}" for call in failed[:3]]
    if percentile >= seconds_max:
        problems.append(f"the 99th percentile is {percentile:.2f} s")
    return f"{len(failed)} ({early}), {percentile:.2f} s", problems


def check_jobs(replica: Replica, calls: list[Call]) -> list[str]:
    """Compares the cluster's jobs with the submissions."""
    marks: Counter[str | None] = Counter()
    for start in range(0, len(calls), PAGE_JOBS):
        jobs = replica.call(f"/jobs?action=noop&start={start}&limit={PAGE_JOBS}")["jobs"]
        marks.update((job["parameters"] or {}).get("mark") for job in jobs)
    wrong = [call for call in calls if call.mark and marks[call.mark] not in ((0, 1) if call.error else (1,))]
    return [f"{call.caller}: a submission has created {marks[call.mark]} jobs" for call in wrong]


def warnings(directory: Path) -> list[str]:
    lines = []
    for log in sorted(directory.glob("*/log")):
        found = [line for line in log.read_text(errors="replace").splitlines() if "WARN" in line or "ERROR" in line]
        found = [line for line in found if "a peer cannot be reached" not in line]
        lines += [f"  {log.parent.name}: {line}" for line in found[:10]]
    return lines


if __name__ == "__main__":
    main()
