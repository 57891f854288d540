"""A cluster of three replicas with TLS and tokens. Clients find it through the environment variables."""

import os
import random
import unittest
from collections.abc import Iterator
from contextlib import contextmanager

import harness

from stint import Client

ROOT = harness.ROOT
IDS = [harness.replica_id(number) for number in (1, 2, 3)]
TIMEOUT = 120
# The time after which a test counts as hanging.
ALARM = 2 * TIMEOUT

raises = unittest.TestCase().assertRaisesRegex
equal = unittest.TestCase().assertEqual

CONFIG = """
lease_ttl = "60s"
pass_environment = ["PASSED_*"]
[actions]
count.command = ["seq", "{param:N}"]
fail.command = ["false"]
talk.command = ["sh", "-c", "while echo more; do sleep 0.05; done"]
"""


class Cluster:
    """The running cluster, with its replicas by id."""

    def __init__(self, cluster: harness.Cluster) -> None:
        self.program = cluster.program
        self.work = cluster.directory
        self.replicas = {replica.id: replica for replica in cluster.replicas}
        self.addresses = {replica.id: replica.address for replica in cluster.replicas}
        self.start = cluster.start
        self._cluster = cluster

    def client(self, address: str | None = None) -> Client:
        return Client(address, timeout=TIMEOUT)

    def addresses_from(self, first: str) -> str:
        return ",".join(self.addresses[id] for id in sorted(IDS, key=lambda id: id != first))

    def leader(self) -> str:
        return self._cluster.leader().id

    def kill(self, id: str) -> None:
        self.replicas[id].kill()


@contextmanager
def running_cluster(program: str, *settings: str) -> Iterator[Cluster]:
    # Separate loopback addresses avoid port conflicts, and the certificates then have only one name in common.
    network = f"127.{random.randrange(64, 250)}.{random.randrange(250)}"
    hosts = [f"{network}.{number}" for number in (1, 2, 3)]
    cluster = harness.Cluster(program, hosts=hosts, tls=True, settings=settings, config=CONFIG, environment=os.environ)
    for replica in cluster.replicas:
        replica.set("worker.labels.name", replica.id)
        replica.set("worker.results_dir", cluster.directory)
    cluster.initialize()
    os.environ.update(STINT_ADDRESS=cluster.address, STINT_CA=str(cluster.ca), STINT_TOKEN=cluster.token)
    os.environ["PASSED_ON"] = "live"
    with cluster:
        try:
            yield Cluster(cluster)
        finally:
            # A graceful stop would wait for the jobs that tests have left running.
            for replica in cluster.replicas:
                replica.kill()
