"""Simulated hosts: network namespaces on a bridge, inside a sandbox that has no other interface."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
# How long a system may take to start while others start beside it.
START_SECONDS = 120


@contextmanager
def sandbox(script: str, directory: Path, *arguments: object) -> Iterator[subprocess.Popen[str]]:
    """Runs a script in new namespaces. Every process in them dies when the script ends."""
    directory.mkdir()
    # Neither a proxy nor the settings for a real cluster may reach the systems.
    environment = {
        name: os.environ[name] for name in ("PATH", "PYTHONPATH", "PYTHONPYCACHEPREFIX") if name in os.environ
    }
    environment["HOME"] = str(directory)
    namespaces = ["unshare", "--net", "--pid", "--mount", "--mount-proc", "--fork", "--kill-child"]
    # The shell stays as process 1 and reaps orphans.
    init = ["bash", "-c", '"$@"; exit', "init"]
    command = [*namespaces, *init, sys.executable, str(HERE / script), str(directory), *map(str, arguments)]
    with subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment, text=True
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def result_of(process: subprocess.Popen[str], directory: Path) -> Any:
    if process.wait() != 0:
        raise RuntimeError(f"{directory.name} failed; the logs are in {directory}")
    return json.loads((directory / "result.json").read_text())


def ip(command: str) -> str:
    return subprocess.check_output(["ip", *command.split()], text=True)


class Network:
    """The sandbox's bridge. The benchmark itself is the client, at the bridge's own address."""

    def __init__(self, work: Path) -> None:
        if os.getppid() != 1 or ip("-oneline link show up"):
            sys.exit("this script runs only in a sandbox: use compare-rivals or shells.py")
        # An empty /run also hides the sockets of the machine's own services.
        subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
        for command in ["link set lo up", "link add hub up type bridge", "address add 10.0.0.254/24 dev hub"]:
            ip(command)
        self.hosts: list[Host] = []
        self._work = work

    def add_hosts(self, prefix: str, count: int) -> list["Host"]:
        for number in range(1, count + 1):
            name = f"{prefix}{number}"
            self.hosts.append(Host(name, f"10.0.0.{len(self.hosts) + 1}", self._work / name))
        return self.hosts[len(self.hosts) - count :]

    def terminate(self) -> None:
        """Gives the services a moment to remove their cgroups."""
        processes = [service.process for host in self.hosts for service in host.services]
        for process in processes:
            process.terminate()
        end = time.monotonic() + 3
        for process in processes:
            with suppress(subprocess.TimeoutExpired):
                process.wait(end - time.monotonic())


@dataclass
class Service:
    start: Callable[[], subprocess.Popen[bytes]]
    process: subprocess.Popen[bytes]


class Host:
    def __init__(self, name: str, address: str, directory: Path) -> None:
        self.name, self.address, self.directory = name, address, directory
        self.services: list[Service] = []
        directory.mkdir()
        ip(f"netns add {name}")
        ip(f"link add {name} up master hub type veth peer name eth0 netns {name}")
        for command in ["link set lo up", f"address add {address}/24 dev eth0", "link set eth0 up"]:
            ip(f"-netns {name} {command}")
        self.namespace = os.stat(f"/run/netns/{name}").st_ino
        self._enter = ["nsenter", f"--net=/run/netns/{name}"]

    def write(self, name: str, text: str) -> str:
        (self.directory / name).write_text(text)
        return str(self.directory / name)

    def run(self, *command: str) -> None:
        with (self.directory / "log").open("a") as log:
            subprocess.run([*self._enter, *command], check=True, stdout=log, stderr=log)

    def serve(self, command: Sequence[str], variables: Mapping[str, str] | None = None) -> None:
        def start() -> subprocess.Popen[bytes]:
            with (self.directory / "log").open("a") as log:
                return subprocess.Popen(
                    [*self._enter, *command],
                    cwd=self.directory,
                    env={**os.environ, **(variables or {})},
                    stdin=subprocess.DEVNULL,
                    stdout=log,
                    stderr=log,
                    start_new_session=True,
                )

        self.services.append(Service(start, start()))

    def restart_exited(self) -> int:
        """Restarts the services that have exited, as a service manager would, and returns their number."""
        exited = [service for service in self.services if service.process.poll() is not None]
        for service in exited:
            service.process = service.start()
        return len(exited)

    def signal_services(self, number: signal.Signals) -> None:
        for service in self.services:
            service.process.send_signal(number)

    def signal_everything(self, number: signal.Signals) -> None:
        # The second pass catches processes that started during the first.
        for _ in range(2):
            for pid in ip(f"netns pids {self.name}").split():
                with suppress(ProcessLookupError):
                    os.kill(int(pid), number)

    def drop_packets_from(self, others: Iterable["Host"]) -> None:
        self.run("iptables", "--wait", "-A", "INPUT", "-s", ",".join(other.address for other in others), "-j", "DROP")

    def accept_all_packets(self) -> None:
        self.run("iptables", "--wait", "-F")


def wait_until(what: str, condition: Callable[[], object], seconds: float = START_SECONDS, pause: float = 0.2) -> None:
    end, last_error = time.monotonic() + seconds, None
    while time.monotonic() < end:
        try:
            if condition():
                return
        except Exception as error:
            last_error = error
        time.sleep(pause)
    raise TimeoutError(f"waited {seconds} s for {what}") from last_error
