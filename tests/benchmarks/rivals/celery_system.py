"""Celery on Redis. docs/reference/comparison.md explains the settings."""

import sys
from pathlib import Path
from typing import Any

from redis import Redis

from celery_tasks import app, configure, work
from hosts import HERE, Host, Network, wait_until
from system import LONG_JOB_SECONDS, SLOTS, WORKER_TIMEOUT

REDIS = """
bind {address}
protected-mode no
appendonly yes
appendfsync always
maxmemory-policy noeviction
"""
# A primary that has lost its replicas stops accepting writes, because a failover would discard them.
REPLICATION = """
min-replicas-to-write 1
min-replicas-max-lag 3
repl-diskless-sync-delay 0
"""
SENTINEL = """
bind {address}
protected-mode no
sentinel monitor jobs {primary} 6379 2
sentinel down-after-milliseconds jobs 3000
sentinel failover-timeout jobs 10000
"""
# Celery delivers a task again after this long even if it is still running, so it must exceed the longest job.
VISIBILITY_TIMEOUT = LONG_JOB_SECONDS + 5
SOCKET_SECONDS = WORKER_TIMEOUT / 2


class ReplicatedCelery:
    """Three Redis servers with Sentinel, and two workers."""

    def __init__(self, network: Network) -> None:
        self.servers = network.add_hosts("redis", 3)
        self.workers = network.add_hosts("celery-worker", 2)
        primary = self.servers[0].address
        for host in self.servers:
            role = "" if host.address == primary else f"replicaof {primary} 6379\n"
            config = host.write("redis.conf", REDIS.format(address=host.address) + REPLICATION + role)
            host.serve(["redis-server", config])
        # Sentinel looks for replicas at its start, and then only every ten seconds.
        wait_until("Redis's replicas", lambda: ask(primary, 6379, "INFO", "replication")["min_slaves_good_slaves"] == 2)
        for host in self.servers:
            config = host.write("sentinel.conf", SENTINEL.format(address=host.address, primary=primary))
            host.serve(["redis-server", config, "--sentinel"])
        wait_until("the sentinels", lambda: all(map(knows_the_others, self.servers)))

        timeouts = {"socket_timeout": SOCKET_SECONDS, "socket_connect_timeout": SOCKET_SECONDS}
        transport = {
            "master_name": "jobs",
            "sentinel_kwargs": timeouts,
            **timeouts,
            "socket_keepalive": True,
            "health_check_interval": int(SOCKET_SECONDS),
            "visibility_timeout": VISIBILITY_TIMEOUT,
            # By default, workers look for overdue tasks only every 100 s.
            "unacked_restore_interval": 1,
            "unacked_restore_throttle": 1,
            "unacked_mutex_expire": WORKER_TIMEOUT,
        }
        settings = {
            "broker_url": ";".join(f"sentinel://{host.address}:26379" for host in self.servers),
            "broker_transport_options": transport,
            "visibility_timeout": VISIBILITY_TIMEOUT,
            "worker_prefetch_multiplier": 1,
            "task_ignore_result": True,
        }
        start_workers(self.workers, settings)

    def leader(self) -> Host:
        return next(host for host in self.servers if ask(host.address, 6379, "INFO", "replication")["role"] == "master")

    def submit(self, directory: Path, name: str, steps: int) -> None:
        work.apply_async((str(directory), name, steps), task_id=name)


def start_workers(hosts: list[Host], settings: dict[str, Any]) -> None:
    variables = configure(settings) | {"PYTHONPATH": str(HERE), "C_FORCE_ROOT": "1"}
    for host in hosts:
        options = [f"--concurrency={SLOTS}", f"--hostname={host.name}"]
        host.serve([sys.executable, "-m", "celery", "--app=celery_tasks", "worker", *options], variables)
    wait_until("Celery's workers", lambda: len(app.control.ping(limit=len(hosts)) or []) == len(hosts))


def ask(address: str, port: int, *command: str) -> Any:
    server: Any = Redis(address, port, socket_timeout=SOCKET_SECONDS, decode_responses=True)
    with server:
        return server.execute_command(*command)


def knows_the_others(host: Host) -> bool:
    state = ask(host.address, 26379, "INFO", "sentinel")["master0"]
    return bool(state["slaves"] == 2 and state["sentinels"] == 3)
