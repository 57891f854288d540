#!/usr/bin/env python3
"""Measures what a distant standby adds to a commit, and how much it lacks after the loss of all voters.

    tests/benchmarks/standby.py STINT

One client submits 1,000 jobs a second, in batches of ten. A proxy delays the connections to the standby. Rounds with and
without the standby take turns. Fails if it adds more than 10 %, or lacks a second of accepted jobs.

Needs an idle machine.
"""

import argparse
import asyncio
import json
import multiprocessing
import os
import re
import socket
import ssl
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from http.client import HTTPSConnection
from pathlib import Path
from typing import Any

from harness import HOST, Daemon, free_port, run, serve_proxy, wait_until

ROUND_TRIP_SECONDS = 0.08
BATCH = {"jobs": [{"action": "noop"}] * 10}
PAUSE_SECONDS = 0.01
BATCHES = 500
RATIO_MAX = 1.1
LOST_SECONDS_MAX = 1


def measure(program: str, has_standby: bool) -> tuple[float, float]:
    """Returns the median latency, and the time before the loss whose jobs the standby lacks."""
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        root, ports = Path(name), [(free_port(), free_port()) for _ in range(3 + has_standby)]
        listener = stack.enter_context(socket.create_server((HOST, 0)))
        proxy = multiprocessing.get_context("fork").Process(
            target=lambda: asyncio.run(serve_proxy(listener, ports[-1][1], ROUND_TRIP_SECONDS / 2))
        )
        proxy.start()
        stack.callback(proxy.kill)
        peers = [f"{HOST}:{port}" for _, port in ports[:3]]
        standbys = [f"{HOST}:{listener.getsockname()[1]}"] * has_standby
        for file in (root / "secret", root / "token"):
            file.touch(0o600)
            file.write_text(os.urandom(32).hex())
        daemons = []
        for number, ((client, peer), listed) in enumerate(zip(ports, peers + standbys, strict=True)):
            config = root / f"{number}.toml"
            config.write_text(
                f"[replica]\ndata_dir = '{number}/data'\nclient_address = '{HOST}:{client}'\n"
                f"peer_address = '{HOST}:{peer}'\nadvertise_peer = '{listed}'\n[cluster]\npeers = {peers}\n"
                f"standbys = {standbys}\nsecret_file = 'secret'\nadmin_token_file = 'token'\n"
            )
            daemons.append(Daemon([program, "serve", f"--config={config}"], root / str(number)))
            stack.callback(daemons[-1].kill)
            daemons[-1].start()
        return load(program, root, [client for client, _ in ports], daemons)


def connect(root: Path, number: int, port: int) -> Callable[..., Any]:
    """Returns a function that calls one replica on one connection, once it serves."""

    def ready() -> Callable[..., Any]:
        context = ssl.create_default_context(cafile=root / f"{number}/data/ca.pem")
        connection = HTTPSConnection(HOST, port, context=context)
        headers = {"authorization": f"Bearer {(root / 'token').read_text()}", "content-type": "application/json"}

        def call(path: str, body: object = None) -> Any:
            connection.request("POST" if body else "GET", f"/api/v0{path}", json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            answer = json.load(response)
            if response.status >= 300:
                raise OSError(answer)
            return answer

        call("/workers")
        return call

    return wait_until("the replica", ready)


def load(program: str, root: Path, ports: list[int], daemons: list[Daemon]) -> tuple[float, float]:
    calls = [connect(root, number, port) for number, port in enumerate(ports)]
    statuses = [call("/meta/cluster_status") for call in calls]
    leader = next(call for call, it in zip(calls, statuses, strict=True) if it["leaderID"] == it["replicaID"])
    accepted, latencies, started = [], [], time.monotonic()
    for number in range(BATCHES):
        time.sleep(max(0, started + number * PAUSE_SECONDS - time.monotonic()))
        sent = time.monotonic()
        accepted.append((leader("/jobs/batch", BATCH)["jobs"][0]["id"], time.monotonic()))
        latencies.append(time.monotonic() - sent)
    # The standby stops first, so that it misses what is still on its way.
    for daemon in reversed(daemons):
        daemon.kill()
    if len(daemons) == 3:
        return statistics.median(latencies), 0
    repair = [program, "repair", f"--config={root}/3.toml"]
    run([*repair, "--confirm", re.findall(r"its last entry is (\d+)", run([*repair, "--look"]))[0]])
    daemons[3].start()
    standby = connect(root, 3, ports[3])
    for id, at in reversed(accepted):
        with suppress(OSError):
            standby(f"/jobs/{id}")
            return statistics.median(latencies), accepted[-1][1] - at
    raise AssertionError("the standby has no job")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    rounds = [(measure(args.program, False)[0], *measure(args.program, True)) for _ in range(args.rounds)]
    usual, with_standby, lost = (statistics.median(column) for column in zip(*rounds, strict=True))
    ratio = with_standby / usual
    print(f"commit {usual * 1000:.2f} ms, with a standby {with_standby * 1000:.2f} ms, ratio {ratio:.2f}")
    print(f"the standby lacks the last {lost * 1000:.0f} ms of accepted jobs")
    return int(ratio > RATIO_MAX or lost >= LOST_SECONDS_MAX)


if __name__ == "__main__":
    sys.exit(main())
