"""stint, with its default timeouts."""

import json
import subprocess
from pathlib import Path

import stint
from harness import Cluster
from stint import rpc, v0

from hosts import Host, Network, wait_until
from system import JOB_COMMAND


class Stint:
    def __init__(self, network: Network, program: str) -> None:
        self.servers = network.add_hosts("stint", 3)
        self.workers = network.add_hosts("stint-worker", 2)
        cluster = Cluster(
            program,
            hosts=[host.address for host in self.servers],
            local_workers=False,
            settings=["replica.insecure_plain_text=true"],
            directory=self.servers[0].directory.parent,
        )
        cluster.initialize()
        self._ids = {}
        for replica, host in zip(cluster.replicas, self.servers, strict=True):
            self._ids[replica.id] = host
            host.serve(replica.command)
        self.client = stint.Client(cluster.address, token="", ca="")

        command = json.dumps([*JOB_COMMAND, "{param:directory}", "{param:name}", "{param:steps}"])
        wait_until(
            "stint's leader", lambda: self.client.apply(f'[actions.work]\ncommand = {command}\nprefer = "spread"')
        )
        for host in self.workers:
            invite = [program, f"--address={self.leader().address}:7400", "--output=json", "worker", "invite"]
            invitation = json.loads(subprocess.check_output(invite))["invitation"]
            options = [f"--data-dir={host.directory}/data", f"--invitation={invitation}", "--insecure-plain-text"]
            host.serve([program, "worker", "run", *options])
        request = v0.GetActionRequest(action="work")
        wait_until("stint's workers", lambda: self.client.call(rpc.Actions.GetAction, request).worker_count == 2)

    def leader(self) -> Host:
        return self._ids[self.client.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest()).leader]

    def submit(self, directory: Path, name: str, steps: int) -> None:
        parameters = {"directory": str(directory), "name": name, "steps": str(steps)}
        self.client.submit("work", parameters, idempotency_key=name)
