"""Three hosts on a bridge, and the faults of their replicas. A fault lasts until its cluster is removed."""

import os
import shlex
import shutil
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

from harness import Cluster, Replica, run

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
PEER_PORT = 7500
SLOW_LINK = "root tbf rate 64kbit burst 2kb latency 400ms"
FILLER_BYTES = 4 << 20
BUSY_JOBS = 500


def system(command: str) -> str:
    return run(shlex.split(command))


def create_bridge() -> None:
    """The proxies and callers use the bridge's own address."""
    if os.getppid() != 1 or system("ip -oneline link show up"):
        sys.exit("this script runs only in a sandbox: use tests/benchmarks/faulty-replica")
    system("mount -t tmpfs none /run")
    for command in ["link set lo up", "link add hub up type bridge", "address add 10.0.0.254/24 dev hub"]:
        system(f"ip {command}")


@contextmanager
def cluster_on_hosts(program: str, directory: Path, settings: list[str]) -> Iterator[Cluster]:
    """Runs a cluster whose replicas each have a network namespace and a small disk in memory."""
    cluster = Cluster(program, hosts=HOSTS, tls=True, settings=settings, directory=directory)
    with ExitStack() as stack:
        for replica in cluster.replicas:
            name = replica.id
            system(f"ip netns add {name}")
            stack.callback(system, f"ip netns delete {name}")
            system(f"ip link add name {name} up master hub type veth peer name eth0 netns {name}")
            stack.callback(system, f"ip link delete dev {name}")
            for command in ["link set lo up", f"address add {replica.host}/24 dev eth0", "link set eth0 up"]:
                system(f"ip -netns {name} {command}")
            replica.data_dir.mkdir()
            system(f"mount -t tmpfs -o size=300m,mode=700 disk {replica.data_dir}")
            stack.callback(system, f"umount --lazy {replica.data_dir}")
        system("ip neighbour flush dev hub")
        cluster.initialize()
        for replica in cluster.replicas:
            replica.command[:0] = ["setsid", "nsenter", f"--net=/run/netns/{replica.id}"]
        with cluster:
            try:
                yield cluster
            finally:
                for process in [*cluster.remote_workers, *cluster.replicas]:
                    process.kill()


def on_host(replica: Replica, command: str) -> None:
    system(f"nsenter --net=/run/netns/{replica.id} {command}")


def block_peer_port(_: Cluster, victim: Replica) -> None:
    on_host(victim, f"iptables -A INPUT -p tcp --dport {PEER_PORT} -j DROP")


def cut_off(_: Cluster, victim: Replica) -> None:
    on_host(victim, f"iptables -A INPUT -s {','.join(HOSTS)} -j DROP")


def freeze(_: Cluster, victim: Replica) -> None:
    os.kill(victim.pid, signal.SIGSTOP)


def black_hole(_: Cluster, victim: Replica) -> None:
    system(f"ip link set dev {victim.id} nomaster")


def slow_down(_: Cluster, victim: Replica) -> None:
    system(f"tc qdisc add dev {victim.id} {SLOW_LINK}")
    on_host(victim, f"tc qdisc add dev eth0 {SLOW_LINK}")


def fill_disk(_: Cluster, victim: Replica) -> None:
    """Shrinks the disk first, because writing all of it would load the machine."""
    system(f"mount -o remount,size={shutil.disk_usage(victim.data_dir).used + FILLER_BYTES} {victim.data_dir}")
    with suppress(OSError):
        (victim.data_dir / "filler").write_bytes(bytes(2 * FILLER_BYTES))


def overload(cluster: Cluster, _: Replica) -> None:
    cluster.apply("[actions.busy]\nshell = 'timeout 1 sha256sum /dev/zero || true'")
    cluster.call("/jobs/batch", {"jobs": [{"action": "busy"}] * BUSY_JOBS})


@dataclass
class Fault:
    title: str
    cause: Callable[[Cluster, Replica], None]
    hits_leader: bool = False


FAULTS = {
    "cut": Fault("a follower is cut off", cut_off),
    "blocked": Fault("the leader's peer port is blocked", block_peer_port, hits_leader=True),
    "frozen": Fault("the leader is frozen", freeze, hits_leader=True),
    "black-hole": Fault("the leader is black-holed", black_hole, hits_leader=True),
    "slow": Fault("the leader's link has 64 kbit/s", slow_down, hits_leader=True),
    "full": Fault("a follower's disk is full", fill_disk),
    "overload": Fault("none, but jobs use all cores", overload),
}
