#!/usr/bin/env python3
"""Measures the time from the loss of the leader to the next write, for two stint programs and for etcd.

Fails if the new program needs more than a third of etcd's time after kill -9. Needs etcd 3.4 or later in PATH, such as
Debian's etcd-server. All clusters have three members and default settings.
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
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from harness import HOST, HTTP, Cluster, Daemon, Figures, argument_parser, compare, free_port, timed, wait_until

CLIENT = "kill -9, stint's client, ms"
FOLLOWER = "kill -9, HTTP to one follower, ms"
SILENT = "SIGSTOP, HTTP to one follower, ms"
RATIO_MAX = 1 / 3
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
    _, new = compare(options.old, options.new, options.rounds, measure)
    ratio = max(new[CLIENT], new[FOLLOWER]) / etcd
    print(f"\netcd, {FOLLOWER}: {etcd:,.0f}\nnew / etcd, with the slower client: {ratio:.3f}")
    if ratio > RATIO_MAX:
        sys.exit(f"the target is at most {RATIO_MAX:.3f}")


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
    return figures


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
