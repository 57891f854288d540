"""Nomad, with parameterized batch jobs on the raw_exec driver. docs/reference/comparison.md explains the settings."""

import json
import os
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from hosts import Host, Network, wait_until
from system import JOB_COMMAND, WORKER_TIMEOUT

AGENT = """
name = "{name}"
data_dir = "{directory}/data"
bind_addr = "{address}"
disable_update_check = true
consul {{
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
server {{
  enabled = {is_server}
  bootstrap_expect = {expect}
  # The actual time to live is random, up to twice the minimum, so a client is down after 7 to 10 s.
  min_heartbeat_ttl = "3s"
  heartbeat_grace = "4s"
  default_scheduler_config {{
    scheduler_algorithm = "spread"
  }}
  server_join {{
    retry_join = {peers}
    retry_interval = "1s"
  }}
}}
client {{
  enabled = {is_client}
  servers = {servers}
  network_interface = "eth0"
  cpu_total_compute = {megahertz}
  options = {{
    "driver.allowlist" = "raw_exec"
    "fingerprint.denylist" = "env_aws,env_azure,env_digitalocean,env_gce,consul,vault"
  }}
}}
plugin "raw_exec" {{
  config {{
    enabled = true
  }}
}}
"""
MEGAHERTZ = 4000
SECOND = 10**9
REQUEST_SECONDS = 5
# The number of concurrent requests when starting many jobs. Nomad has no batch call.
SUBMITTERS = 8


class Nomad:
    def __init__(self, network: Network, *, remote_workers: int = 2) -> None:
        """Without remote workers, the three servers are also clients."""
        self.servers = network.add_hosts("nomad", 3)
        self.workers = network.add_hosts("nomad-worker", remote_workers)
        self._current = 0
        clients, addresses = self.workers or self.servers, [host.address for host in self.servers]
        for host in [*self.servers, *self.workers]:
            is_server = host in self.servers
            text = AGENT.format(
                name=host.name,
                directory=host.directory,
                address=host.address,
                is_server=json.dumps(is_server),
                expect=len(self.servers) if is_server else 0,
                peers=json.dumps(addresses if is_server else []),
                is_client=json.dumps(host in clients),
                servers=json.dumps(addresses),
                megahertz=MEGAHERTZ,
            )
            host.serve(["nomad", "agent", "-config", host.write("nomad.hcl", text)])
        wait_until("Nomad's clients", lambda: sum(map(is_ready, self._call("nodes"))) == len(clients))
        command = [*JOB_COMMAND, "${NOMAD_META_directory}", "${NOMAD_META_name}", "${NOMAD_META_steps}"]
        self._register("work", command, ["directory", "name", "steps"], megahertz=100)

    def leader(self) -> Host:
        address = self._call("status/leader").partition(":")[0]
        return next(host for host in self.servers if host.address == address)

    def submit(self, directory: Path, name: str, steps: int) -> None:
        meta = {"directory": str(directory), "name": name, "steps": str(steps)}
        self._call(f"job/work/dispatch?idempotency_token={name}", {"Meta": meta})

    def declare_shell(self, script: str) -> None:
        self._current = self.servers.index(self.leader())
        self._register("shell", ["/bin/sh", "-c", script], [], megahertz=MEGAHERTZ // 8)

    def start_shells(self, count: int) -> None:
        with ThreadPoolExecutor(SUBMITTERS) as threads:
            list(threads.map(lambda _: self._call("job/shell/dispatch", {}, timeout=60), range(count)))

    def _register(self, name: str, command: list[str], parameters: list[str], megahertz: int) -> None:
        task = {
            "Name": name,
            "Driver": "raw_exec",
            "Config": {"command": command[0], "args": command[1:]},
            "Resources": {"CPU": megahertz, "MemoryMB": 64},
        }
        group = {
            "Name": name,
            "Tasks": [task],
            "Disconnect": {"StopOnClientAfter": WORKER_TIMEOUT * SECOND, "Replace": True},
            "ReschedulePolicy": {"Unlimited": True, "Attempts": 0, "Delay": 5 * SECOND, "DelayFunction": "constant"},
        }
        job = {"ID": name, "Type": "batch", "ParameterizedJob": {"MetaRequired": parameters}, "TaskGroups": [group]}
        wait_until("Nomad to accept the job", lambda: self._call("jobs", {"Job": job}))

    def _call(self, path: str, body: object = None, timeout: float = REQUEST_SECONDS) -> Any:
        """Calls one server, and moves on to the next after a failure."""
        url = f"http://{self.servers[self._current].address}:4646/v1/{path}"
        request = urllib.request.Request(url, None if body is None else json.dumps(body).encode())
        try:
            with urllib.request.urlopen(request, timeout=timeout) as response:
                return json.load(response)
        except OSError:
            self._current = (self._current + 1) % len(self.servers)
            raise


def is_ready(node: Any) -> bool:
    return bool(node["Status"] == "ready" and node["Drivers"]["raw_exec"]["Healthy"])


@contextmanager
def without_leftover_cgroups() -> Iterator[None]:
    """Removes the cgroups that Nomad creates and leaves behind, unless this machine already had them."""

    def roots() -> set[Path]:
        return {path for pattern in ("nomad.slice", "*/nomad") for path in Path("/sys/fs/cgroup").glob(pattern)}

    before = roots()
    try:
        yield
    finally:
        for root in roots() - before:
            for directory, _, _ in os.walk(root, topdown=False):
                with suppress(OSError):
                    os.rmdir(directory)
