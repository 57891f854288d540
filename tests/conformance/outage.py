"""Prints how long callers wait when the leader, which they were using, goes silent: for stint and for etcd.

    outage.py STINT NAME=COMMAND...

`tests/external/clients/sdks STINT DRIVER --benchmark` runs it. Needs etcd and etcdctl 3.4 or later. Both clusters have
three members and default settings. The fault is SIGSTOP, and each figure is the median of the rounds' longest waits.
"""

import json
import os
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

from cluster import ROOT, Cluster, running_cluster
from faults import SURVIVOR, VICTIM, Waits, commands, frozen, make_victim_lead, run_fault, timed_items
from harness import HOST, Daemon, free_port, wait_until

ROUNDS = 3
ELECTION, COMMAND, STOCK = "a new leader", "a call from the command line", "stock gRPC, as in the guide"


def repeat(call: Callable[[], object], pause: float = 0.02) -> float:
    """Returns the longest time without a success, in four seconds of calls."""

    def successes() -> Iterator[str]:
        end = time.monotonic() + 4
        for _ in range(10_000):
            with suppress(subprocess.CalledProcessError, OSError):
                call()
                yield ""
                if time.monotonic() > end:
                    return
            time.sleep(pause)

    return timed_items(successes())[1] - pause


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, stderr=subprocess.DEVNULL)


def guide_stub(addresses: str) -> Callable[[], object]:
    """Returns the call of the guide's Python program, on a channel that stays open."""
    guide = (ROOT / "docs/guides/grpc.md").read_text()
    config, program = (re.findall(rf"(?s)```{kind}\n(.*?)```", guide)[0] for kind in ("json", "python"))
    program = program.replace('pathlib.Path("service.json").read_text()', repr(config))
    setup, _, rest = program.replace('os.environ["STINT_ADDRESS"]', repr(addresses)).partition("with ")
    names: dict[str, Any] = {}
    exec(f"{setup}channel = {rest.partition(' as channel')[0]}\njobs = jobs_pb2_grpc.JobsStub(channel)", names)
    return lambda: exec(rest.partition("(channel)\n")[2].partition("print")[0].strip(), names)


def measure_stint(cluster: Cluster) -> Waits:
    addresses = cluster.addresses_from(VICTIM)
    waits = run_fault(cluster, frozen, {name: (command, addresses) for name, command in commands().items()})
    figures = {f"{kind}, {name}": each[kind] for kind in waits["rust"] for name, each in waits.items()}
    calls: dict[str, Callable[[], object]] = {
        ELECTION: partial(cluster.replicas[SURVIVOR].call, "/jobs", {"action": "noop"}),
        COMMAND: partial(output, cluster.program, "--address", addresses, "job", "submit", "noop"),
        STOCK: guide_stub(addresses),
    }
    with cluster.client() as client, ThreadPoolExecutor() as pool:
        make_victim_lead(cluster, client)
        time.sleep(3)
        running = {name: pool.submit(repeat, call) for name, call in calls.items()}
        time.sleep(1)
        with frozen(cluster):
            return {name: each.result() for name, each in running.items()} | figures


def measure_etcd() -> Waits:
    peers = {name: f"http://{HOST}:{free_port()}" for name in ("one", "two", "three")}
    initial = ",".join(f"{name}={peer}" for name, peer in peers.items())
    members = {}
    with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
        pool = stack.enter_context(ThreadPoolExecutor())
        for name, peer in peers.items():
            url = f"http://{HOST}:{free_port()}"
            command = ["etcd", f"--name={name}", f"--data-dir={root}/{name}/data", f"--initial-cluster={initial}"]
            command += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            members[url] = Daemon(command, Path(root, name))
            stack.callback(members[url].kill)
            members[url].start()
        time.sleep(4)

        def leads(url: str) -> bool:
            status = json.loads(output("etcdctl", "--endpoints", url, "endpoint", "status", "-w", "json"))[0]["Status"]
            return bool(status["leader"] == status["header"]["member_id"])

        leader = wait_until("etcd's leader", lambda: next(filter(leads, members), None))
        follower = next(url for url in members if url != leader)
        everyone = ",".join([leader, *(url for url in members if url != leader)])
        put = partial(output, "etcdctl", "put", "key", "value", "--endpoints")
        running = {
            ELECTION: pool.submit(repeat, partial(put, follower, "--command-timeout=100ms")),
            COMMAND: pool.submit(repeat, partial(put, everyone)),
        }
        # etcd's client picks any member, so one of several watches is on the leader.
        watch = ["timeout", "15", "etcdctl", "watch", "key", "--endpoints", everyone]
        watches = [stack.enter_context(subprocess.Popen(watch, stdout=subprocess.PIPE, text=True)) for _ in range(6)]
        gaps = [pool.submit(timed_items, each.stdout or ()) for each in watches]
        time.sleep(1)
        os.kill(members[leader].pid, signal.SIGSTOP)
        figures = {name: each.result() for name, each in running.items()}
        while not all(each.done() for each in gaps):
            put(follower)
            time.sleep(0.1)
        return figures | {"events, go": max(each.result()[1] for each in gaps)}


def main() -> None:
    ours, theirs = defaultdict[str, list[float]](list), defaultdict[str, list[float]](list)
    for _ in range(ROUNDS):
        with running_cluster(sys.argv[1]) as cluster:
            for name, seconds in measure_stint(cluster).items():
                ours[name].append(seconds)
        for name, seconds in measure_etcd().items():
            theirs[name].append(seconds)
    print(f"{'longest wait in seconds':32}stint   etcd")
    for name, rounds in ours.items():
        etcd = f"{statistics.median(theirs[name]):7.2f}" if name in theirs else ""
        print(f"{name:32}{statistics.median(rounds):5.2f}{etcd}")


main()
