"""stint, with its default timeouts."""

import json
import subprocess
import sys
from pathlib import Path

import stint
from harness import Cluster
from stint import rpc, v0

from hosts import HERE, Host, Network, wait_until
from stint_functions import add
from system import JOB_COMMAND


class Stint:
    def __init__(self, network: Network, program: str, *, remote_workers: int = 2) -> None:
        """Without remote workers, the three replicas run the jobs."""
        self.servers = network.add_hosts("stint", 3)
        self.workers = network.add_hosts("stint-worker", remote_workers)
        cluster = Cluster(
            program,
            hosts=[host.address for host in self.servers],
            local_workers=not self.workers,
            settings=["replica.insecure_plain_text=true"],
            directory=self.servers[0].directory.parent,
        )
        cluster.initialize()
        self._ids = {}
        for replica, host in zip(cluster.replicas, self.servers, strict=True):
            self._ids[replica.id] = host
            # Each run copies the host's mounts, and Nomad leaves hundreds of them in the sandbox.
            host.serve(["unshare", "--mount", *replica.command])
        self._address = cluster.address
        self.client = stint.Client(self._address, token="", ca="")

        command = json.dumps([*JOB_COMMAND, "{param:directory}", "{param:name}", "{param:steps}"])
        wait_until(
            "stint's leader", lambda: self.client.apply(f'[actions.work]\ncommand = {command}\nprefer = "spread"')
        )
        for host in self.workers:
            invite = [program, f"--address={self.leader().address}:7400", "--output=json", "worker", "invite"]
            invitation = json.loads(subprocess.check_output(invite))["invitation"]
            options = [f"--data-dir={host.directory}/data", f"--invitation={invitation}", "--insecure-plain-text"]
            host.serve([program, "worker", "run", *options])
        self._wait_for_workers("work")

    def leader(self) -> Host:
        return self._ids[self.client.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest()).leader]

    def submit(self, directory: Path, name: str, steps: int) -> None:
        parameters = {"directory": str(directory), "name": name, "steps": str(steps)}
        self.client.submit("work", parameters, idempotency_key=name)

    def deploy_function(self) -> None:
        command = [sys.executable, "-m", "stint", "deploy", "stint_functions", f"--address={self._address}"]
        subprocess.run(command, cwd=HERE, check=True, stdout=subprocess.DEVNULL)
        self._add = add.options(self.client)
        self._wait_for_workers("add")

    def call(self, number: int) -> int:
        return self._add.submit(number, 1).result()

    def call_many(self, count: int) -> list[int]:
        return stint.gather(self._add.submit_all({"a": number, "b": 1} for number in range(count)))

    def declare_shell(self, script: str) -> None:
        self.client.apply(f"[actions.shell]\nshell = {json.dumps(script)}")
        self._wait_for_workers("shell")

    def start_shells(self, count: int) -> None:
        self.client.submit_all("shell", [{}] * count)

    def _wait_for_workers(self, action: str) -> None:
        request, count = v0.GetActionRequest(action=action), len(self.workers or self.servers)
        wait_until("stint's workers", lambda: self.client.call(rpc.Actions.GetAction, request).worker_count == count)
