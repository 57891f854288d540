"""Helpers for testing code that submits jobs: eager mode, and a temporary cluster."""

import os
import shutil
import signal
import socket
import subprocess
import sys
import sysconfig
import tempfile
import time
import warnings
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from types import ModuleType

from . import _limits as limits
from ._client import Client
from ._declare import application_declarations, declarations
from ._eager import Eager, EagerJob, eager
from ._frameworks import django_variables, import_jobs, uses_django
from ._project import find_project
from ._replicas import Replicas
from ._settings import TEST_WARNINGS, Defaults
from ._values import set_variables
from .errors import MissingSubmitsWarning

__all__ = ["Cluster", "Eager", "EagerJob", "cluster", "eager"]

REPLICAS = 3
PASS_ENVIRONMENT = "STINT_WORKER__PASS_ENVIRONMENT"


class Cluster:
    """A running `stint dev`."""

    def __init__(self, address: str) -> None:
        self.address = address
        self.client = Client(address, ca="", token="")
        self._work = tempfile.TemporaryDirectory(prefix="stint-")
        self._warnings = Path(self._work.name, "warnings")
        self._replicas: Replicas | None = None

    def deploy(self, *modules: ModuleType | str) -> None:
        """Declares these modules, or the project's application. Jobs run with this interpreter and `sys.path`."""
        project = find_project(Path.cwd())
        if project and {getattr(each, "__name__", each) for each in modules} <= {*project.modules}:
            modules = tuple(project.modules)
        elif modules:
            project = None
        else:
            raise ValueError("deploy needs at least one module, or [tool.stint] in pyproject.toml")
        loaded = [import_jobs(each) if isinstance(each, str) else each for each in modules]
        environment = {"PYTHONPATH": os.pathsep.join(map(os.path.abspath, sys.path))}
        # Keep the jobs away from the real database.
        environment |= {TEST_WARNINGS: str(self._warnings), **django_variables()}
        if uses_django():
            from .django import database_variables

            environment |= database_variables()
        text = (partial(application_declarations, project) if project else declarations)(
            loaded,
            set=project.name if project else loaded[0].__name__,
            python=sys.executable,
            directory=os.getcwd(),
            environment=environment,
        )
        self.client.apply(text, take_over=True)

    def kill_leader(self) -> str:
        """Kills the leader and its running jobs with SIGKILL, and returns its id. The other replicas take over."""
        if not self._replicas:
            raise RuntimeError("only a cluster from stint.testing.cluster() can kill its leader")
        return self._replicas.kill_leader(self.client)

    def restart(self) -> None:
        """Starts the killed replica, if there is one, and waits until its worker is back."""
        if self._replicas:
            self._replicas.restart(self.client)

    def _repeat_warnings(self) -> None:
        """Issues the jobs' warnings in this process, because a passing test does not show their output."""
        if self._warnings.exists():
            lines = self._warnings.read_text().splitlines()
            self._warnings.unlink()
            for line in dict.fromkeys(lines):
                warnings.warn(line, MissingSubmitsWarning, stacklevel=1)


@contextmanager
def cluster(program: str | os.PathLike[str] = "stint") -> Iterator[Cluster]:
    """Starts an empty cluster on loopback, and makes it the default of all clients in this process until the end."""
    with ExitStack() as stack:
        work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="stint-")))
        (work / "actions.toml").touch()
        port = free_ports(2 * REPLICAS)
        # The wheel stint-bin installs the program there, which need not be in PATH.
        if program == "stint":
            program = shutil.which("stint", path=sysconfig.get_path("scripts")) or program
        command = [program, "dev", f"--data-dir={work / 'data'}", f"--actions={work / 'actions.toml'}"]
        command += [f"--client-port={port}", f"--peer-port={port + REPLICAS}"]
        environment = {
            name: value
            for name, value in os.environ.items()
            if not name.startswith("STINT_") or name == PASS_ENVIRONMENT
        }
        address = ",".join(f"127.0.0.1:{port + offset}" for offset in range(REPLICAS))
        # The workers pass this to every job as STINT_ADDRESS, however its action was declared.
        environment["STINT_TEST_CLUSTER"] = address
        log = stack.enter_context((work / "log").open("w"))
        try:
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment)
        except FileNotFoundError:
            raise FileNotFoundError(f"cannot start {program}: install stint, or pass the program's path") from None
        # The path is absolute, because a test may change the directory or PATH before a restart.
        replicas = Replicas(os.path.abspath(shutil.which(program) or program), work / "data", work / "log", environment)
        stack.callback(replicas.close)
        stack.callback(process.wait)
        stack.callback(process.send_signal, signal.SIGINT)
        # A process that is killed, as by a timeout, runs no callbacks. The end of this pipe then stops the cluster.
        watch = ["/bin/sh", "-c", f"read -r _; kill {process.pid}"]
        watcher = stack.enter_context(subprocess.Popen(watch, stdin=subprocess.PIPE))
        stack.callback(watcher.kill)
        wait_until_ready(process, work / "log")

        variables = {"STINT_ADDRESS": address, "STINT_TOKEN": None, "STINT_CA": None, "STINT_CONTEXT": None}
        stack.enter_context(defaults(variables))
        running = Cluster(address)
        running._replicas = replicas
        stack.callback(running.client.close)
        stack.callback(running._work.cleanup)
        yield running
        running._repeat_warnings()


@contextmanager
def defaults(variables: Mapping[str, str | None]) -> Iterator[None]:
    previous = {name: os.environ.get(name) for name in variables}
    set_variables(variables)
    Defaults.version += 1
    Defaults.test_clusters += 1
    try:
        yield
    finally:
        set_variables(previous)
        Defaults.version += 1
        Defaults.test_clusters -= 1


def free_ports(count: int) -> int:
    """Returns the first of several consecutive free ports. The process id keeps parallel test runs apart."""
    ports = limits.TEST_PORTS[::count]
    for step in range(len(ports)):
        first = ports[(os.getpid() + step) % len(ports)]
        try:
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            continue
        return first
    raise OSError(f"there are no {count} consecutive free ports from {ports[0]} to {ports[-1]}")


def wait_until_ready(process: subprocess.Popen[bytes], log: Path) -> None:
    end = time.monotonic() + limits.TEST_CLUSTER_TIMEOUT
    # The last line of the banner says how to stop the cluster.
    while "Ctrl-C" not in (output := log.read_text(errors="replace")):
        if process.poll() is not None or time.monotonic() > end:
            raise RuntimeError(f"`stint dev` did not start:\n{output}")
        time.sleep(limits.BACKOFF_MIN)
