"""A cluster of three replicas with TLS and tokens. Clients find it through the environment variables."""

import os
import random
import subprocess
import sys
import unittest
from contextlib import suppress
from pathlib import Path

from stint import Client, errors, rpc, v0

ROOT = Path(__file__).resolve().parents[3]
IDS = ["00000000000a", "00000000000b", "00000000000c"]
TIMEOUT = 120

raises = unittest.TestCase().assertRaisesRegex
equal = unittest.TestCase().assertEqual

CONFIG = """
[replica]
id = "{id}"
data_dir = "data"
client_address = "{host}:7400"
peer_address = "{host}:7500"
[tls]
client_certificate = "client.pem"
client_key = "client.key"
peer_certificate = "peer.pem"
peer_key = "peer.key"
peer_ca = "peer-ca.pem"
client_ca = "../ca.pem"
[cluster]
id = "{cluster}"
admin_token_hash = "{hash}"
members = [{members}]
[worker]
lease_ttl = "60s"
declared_actions = true
pass_environment = ["PASSED_*"]
labels.name = "{id}"
results_dir = "{work}"
[actions]
count.command = ["seq", "{{param:N}}"]
fail.command = ["false"]
talk.command = ["sh", "-c", "while echo more; do sleep 0.05; done"]
"""


class Cluster:
    def __init__(self, program: str, work: Path) -> None:
        self.program, self.work = program, work
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        # Separate loopback addresses avoid port conflicts, and the certificates then have only one name in common.
        network = f"127.{random.randrange(64, 250)}.{random.randrange(250)}"
        hosts = {id: f"{network}.{number}" for number, id in enumerate(IDS, 1)}
        self.addresses = {id: f"{host}:7400" for id, host in hosts.items()}
        subprocess.check_output([ROOT / "deploy/certificates.sh", work, *map("=".join, hosts.items())])
        cluster, hash, token = (
            (work / name).read_text().strip() for name in ("cluster-id", "admin.token.sha256", "admin.token")
        )
        members = ", ".join(
            f'{{ id = "{id}", client_address = "{host}:7400", peer_address = "{host}:7500" }}'
            for id, host in hosts.items()
        )
        for id, host in hosts.items():
            config = CONFIG.format(id=id, host=host, cluster=cluster, hash=hash, members=members, work=work)
            (work / id / "stint.toml").write_text(config)
            assert self.run(id, "init").wait() == 0, (work / id / "log").read_text()
        os.environ.update(STINT_ADDRESS=self.addresses_from(IDS[0]), STINT_CA=str(work / "ca.pem"), STINT_TOKEN=token)
        os.environ["PASSED_ON"] = "live"

    def run(self, id: str, command: str) -> subprocess.Popen[bytes]:
        config = self.work / id / "stint.toml"
        with config.with_name("log").open("a") as log:
            return subprocess.Popen([self.program, command, "--config", config], stdout=log, stderr=log)

    def start(self) -> None:
        """Starts any stopped replicas, and waits until each knows the token and all workers."""
        for id in IDS:
            if id not in self.processes:
                self.processes[id] = self.run(id, "serve")
        for address in self.addresses.values():
            with self.client(address) as client:
                while True:
                    with suppress(errors.NotAuthenticated):
                        workers = client.call(rpc.Workers.ListWorkers, v0.ListWorkersRequest()).workers
                        if [worker.labels.get("name") for worker in workers] == IDS:
                            break

    def client(self, address: str | None = None) -> Client:
        return Client(address, timeout=TIMEOUT)

    def addresses_from(self, first: str) -> str:
        return ",".join(self.addresses[id] for id in sorted(IDS, key=lambda id: id != first))

    def leader(self) -> str:
        with self.client() as client:
            while not (leader := client.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest()).leader):
                client.call(rpc.Workers.ListWorkers, v0.ListWorkersRequest())  # This call waits for a leader.
            return leader

    def kill(self, id: str) -> None:
        self.processes[id].kill()
        self.processes.pop(id).wait()

    def close(self) -> None:
        for id in list(self.processes):
            self.kill(id)
            if sys.exception():
                print(id, *(self.work / id / "log").read_text().splitlines()[-5:], sep="\n")
