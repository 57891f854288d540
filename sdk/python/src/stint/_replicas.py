"""Kills and restarts the replicas of a `stint dev`."""

import os
import re
import signal
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TypeVar

from . import _limits as limits
from . import v0
from ._client import Client
from .v0 import rpc

T = TypeVar("T")


class Replicas:
    def __init__(self, program: str, data: Path, log: Path, environment: Mapping[str, str]) -> None:
        self._program = program
        self._data = data
        self._log = log
        self._environment = environment
        self._restarted: dict[str, subprocess.Popen[bytes]] = {}
        self._killed: str | None = None

    def kill_leader(self, client: Client) -> str:
        if self._killed:
            raise RuntimeError(f"replica {self._killed} is still down, and a cluster needs two: call restart() first")
        leader = wait_for("a leader", lambda: find_leader(client))
        if process := self._restarted.pop(leader, None):
            process.kill()
            process.wait()
        else:
            row = re.search(rf"^{leader} +\w+ +(\d+) ", self._output(), re.MULTILINE)
            if not row:
                raise RuntimeError(f"`stint dev` did not print the process of replica {leader}:\n{self._output()}")
            os.kill(int(row[1]), signal.SIGKILL)
            wait_for(f"replica {leader} to exit", lambda: not Path("/proc", row[1]).exists())
        self._killed = leader
        return leader

    def restart(self, client: Client) -> None:
        if not (replica := self._killed):
            return
        epoch = workers(client)[replica].epoch
        log = self._data / f"{replica}.log"
        command = [self._program, "serve", "--stop-on-stdin-eof", f"--config={self._data / replica}.toml"]
        # `stint dev` holds this FIFO open, so the replica stops together with the others.
        with (self._data / "line").open() as line, log.open("a") as output:
            process = subprocess.Popen(command, stdin=line, stdout=output, stderr=output, env=self._environment)
        self._restarted[replica] = process
        wait_for(f"replica {replica}", lambda: process.poll() is not None or workers(client)[replica].epoch > epoch)
        if process.poll() is not None:
            raise RuntimeError(f"replica {replica} did not start:\n{log.read_text(errors='replace')}")
        self._killed = None

    def close(self) -> None:
        for process in self._restarted.values():
            process.kill()
            process.wait()

    def _output(self) -> str:
        return self._log.read_text(errors="replace")


def workers(client: Client) -> dict[str, v0.Worker]:
    return {worker.id: worker for worker in client.call(rpc.Workers.ListWorkers, v0.ListWorkersRequest()).workers}


def find_leader(client: Client) -> str:
    workers(client)  # Unlike the status, this read makes the replica catch up with the leader.
    return client.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest()).leader


def wait_for(what: str, poll: Callable[[], T]) -> T:
    end = time.monotonic() + limits.TEST_CLUSTER_TIMEOUT
    while not (found := poll()):
        if time.monotonic() > end:
            raise TimeoutError(f"waited {limits.TEST_CLUSTER_TIMEOUT} s for {what}")
        time.sleep(limits.BACKOFF_MIN)
    return found
