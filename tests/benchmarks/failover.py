#!/usr/bin/env python3
"""Measures how long writes stop when the leader is lost or replaced, for two stint programs and for etcd.

    tests/benchmarks/failover.py OLD_STINT NEW_STINT

Fails if an accepted job does not finish, or if the new program misses a target. All clusters have three members and
default settings. Takes five minutes.

Needs an idle machine, and etcd 3.4 or later in PATH, such as Debian's etcd-server.
"""

import base64
import json
import os
import shutil
import signal
import statistics
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from http.client import HTTPException
from itertools import pairwise
from pathlib import Path
from threading import Event
from typing import Any
from urllib.error import HTTPError

from harness import (
    HOST,
    HTTP,
    Cluster,
    Daemon,
    Figures,
    Replica,
    argument_parser,
    compare,
    format_figure,
    free_port,
    timed,
    wait_until,
)

CLIENT = "kill -9, stint's client, ms"
FOLLOWER = "kill -9, HTTP to one follower, ms"
SILENT = "SIGSTOP, HTTP to one follower, ms"
KILLED = "kill -9, longest gap under load, ms"
TRANSFERRED = "transfer-leader, longest gap under load, ms"
STOPPED = "SIGTERM, longest gap under load, ms"
# The targets: a fraction of etcd's time, and milliseconds for the median round and for the slowest one.
RATIO_MAX = 1 / 3
KILLED_MEDIAN_MAX = 333
SLOWEST_MAX = {KILLED: 3000, TRANSFERRED: 100, STOPPED: 100}
# A light load that always has a request in flight. Its pauses are much shorter than the gaps.
LOAD_CLIENTS = 4
LOAD_PAUSE_SECONDS = 0.002
# The jobs that are accepted before a leader change, and after it.
LOAD_JOBS = 20
# A write that was forwarded to the lost leader can take seconds to fail, so the HTTP client gives up early.
ATTEMPT_SECONDS = 0.1
RETRY_SECONDS = 0.005
# Time for a returning member to catch up. etcd also shortens the first election timeout after a start.
SETTLE_SECONDS = 2
JOB = {"action": "noop"}
PUT = {"key": base64.b64encode(b"key").decode()}


def main() -> None:
    options = argument_parser(__doc__, rounds=7).parse_args()
    if not shutil.which("etcd"):
        sys.exit("etcd is missing: apt-get install etcd-server")
    etcd = statistics.median(measure_etcd() for _ in range(options.rounds))
    slowest = dict.fromkeys(SLOWEST_MAX, 0.0)

    def measure_and_record(program: str) -> Figures:
        figures = measure(program)
        if program == options.new:
            slowest.update({name: max(ms, figures[name]) for name, ms in slowest.items()})
        return figures

    _, new = compare(options.old, options.new, options.rounds, measure_and_record)
    print(f"\netcd, {FOLLOWER}: {etcd:,.0f}")
    targets = [
        ("new / etcd, with the slower client", max(new[CLIENT], new[FOLLOWER]) / etcd, RATIO_MAX),
        (f"median: {KILLED}", new[KILLED], KILLED_MEDIAN_MAX),
        *((f"slowest: {name}", slowest[name], limit) for name, limit in SLOWEST_MAX.items()),
    ]
    for name, value, limit in targets:
        print(f"{'met' if value < limit else 'MISSED'}: {name}: {format_figure(value)}, limit {format_figure(limit)}")
    sys.exit(any(value >= limit for _, value, limit in targets))


def measure(program: str) -> Figures:
    figures = {}
    with Cluster(program) as cluster:
        for name in (CLIENT, FOLLOWER, SILENT):
            time.sleep(SETTLE_SECONDS)
            leader = cluster.leader()
            if name == CLIENT:
                report = cluster.cli("--output=json", "bench", "outage", f"--kill={leader.pid}")
                figures[name] = json.loads(report)["outageMs"]
            else:
                follower = next(replica for replica in cluster.replicas if replica is not leader)
                how = signal.SIGSTOP if name == SILENT else signal.SIGKILL
                figures[name] = outage_ms(leader, how, f"http://{follower.address}/api/v0/jobs", JOB)
            leader.restart(signal.SIGKILL)
        for name in (KILLED, TRANSFERRED, STOPPED):
            time.sleep(SETTLE_SECONDS)
            figures[name] = longest_gap_ms(cluster, partial(change_leader, cluster, cluster.leader(), name))
    return figures


def change_leader(cluster: Cluster, leader: Replica, name: str) -> None:
    if name == TRANSFERRED:
        cluster.cli("cluster", "transfer-leader", next(it.id for it in cluster.replicas if it is not leader))
        return
    if name == STOPPED:
        os.kill(leader.pid, signal.SIGTERM)
        assert leader.wait() == 0, leader.tail()
    leader.kill()


def longest_gap_ms(cluster: Cluster, change: Callable[[], None]) -> float:
    """Returns the longest time without an accepted job. Then restores the cluster, and checks that all jobs finish."""
    accepted: dict[str, float] = {}
    stop = Event()
    with ThreadPoolExecutor(LOAD_CLIENTS) as pool:
        clients = [pool.submit(submit_jobs, cluster, first, accepted, stop) for first in range(LOAD_CLIENTS)]

        def wait_for_jobs() -> None:
            count = len(accepted) + LOAD_JOBS
            wait_until("accepted jobs", lambda: len(accepted) >= count or any(it.done() for it in clients))

        try:
            wait_for_jobs()
            since = time.monotonic()
            change()
            wait_for_jobs()
        finally:
            stop.set()
    for client in clients:
        client.result()
    cluster.start()
    for id in accepted:
        wait_until(f"job {id} to be done", partial(is_done, cluster, id))
    times = sorted([since, *(at for at in accepted.values() if at > since)])
    return 1000 * max(later - earlier for earlier, later in pairwise(times))


def submit_jobs(cluster: Cluster, target: int, accepted: dict[str, float], stop: Event) -> None:
    """Records each job's id and time. After a failure, repeats the submission on the next replica."""
    key = os.urandom(8).hex()
    while not stop.wait(LOAD_PAUSE_SECONDS):
        try:
            job = cluster.replicas[target % len(cluster.replicas)].call("/jobs", JOB, key=key)
        except (OSError, HTTPException) as error:
            if isinstance(error, HTTPError) and error.code != 503:
                raise
            target += 1
        else:
            accepted[job["id"]] = time.monotonic()
            key = os.urandom(8).hex()


def is_done(cluster: Cluster, id: str) -> bool:
    return bool(cluster.call(f"/jobs/{id}")["status"] == "done")


def measure_etcd() -> float:
    peers = {name: f"http://{HOST}:{free_port()}" for name in ("one", "two", "three")}
    initial = ",".join(f"{name}={peer}" for name, peer in peers.items())
    members = {}
    with tempfile.TemporaryDirectory(prefix="stint-benchmark-") as root, ExitStack() as stack:
        for name, peer in peers.items():
            url = f"http://{HOST}:{free_port()}"
            command = ["etcd", f"--name={name}", f"--data-dir={root}/{name}/data", f"--initial-cluster={initial}"]
            command += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            members[url] = Daemon(command, Path(root, name))
            stack.callback(members[url].kill)
            members[url].start()
        for url in members:
            write(f"{url}/v3/kv/put", PUT)
        time.sleep(SETTLE_SECONDS)
        leader = members.pop(wait_until("etcd's leader", lambda: next(filter(is_etcd_leader, members), None)))
        return outage_ms(leader, signal.SIGKILL, f"{next(iter(members))}/v3/kv/put", PUT)


def is_etcd_leader(url: str) -> bool:
    status = post(f"{url}/v3/maintenance/status", {})
    return bool(status.get("leader") == status["header"]["member_id"])


def outage_ms(leader: Daemon, how: signal.Signals, url: str, body: object) -> float:
    def fail_over() -> None:
        os.kill(leader.pid, how)
        # Signals are asynchronous, and the old leader must not commit the write.
        os.waitid(os.P_PID, leader.pid, os.WEXITED | os.WSTOPPED | os.WNOWAIT)
        write(url, body)

    write(url, body)
    return 1000 * timed(fail_over)


def write(url: str, body: object) -> None:
    wait_until(f"a write to {url}", lambda: post(url, body), pause=RETRY_SECONDS)


def post(url: str, body: object) -> Any:
    request = urllib.request.Request(url, json.dumps(body).encode(), {"content-type": "application/json"})
    with HTTP.open(request, timeout=ATTEMPT_SECONDS) as reply:
        return json.load(reply)


if __name__ == "__main__":
    main()
