"""Starts stint, BullMQ or Celery with a caller, for one row of `speed.py`."""

import asyncio
import json
import multiprocessing
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from harness import ENVIRONMENT, HOST, TIMEOUT_SECONDS, Cluster, Daemon, Figures, free_port, serve_proxy, wait_until

import costs

HERE = Path(__file__).resolve().parent
ROUND_TRIP_MS = 20
MEMORY_SAMPLE_SECONDS = 0.5
SECONDS, MEDIAN, MEMORY, ENTRIES = "seconds", "median", "memory", "entries"
SERVERS, HANDLERS, CALLER = PARTS = ["servers", "handlers", "caller"]


@dataclass
class System:
    caller: subprocess.Popen[str]
    servers: list[int]
    """The replicas and remote workers, whose descendants are the handlers, or Redis."""
    worker: int | None = None
    """The worker of a rival."""
    entries: Callable[[], int] = lambda: 0

    def run(self, command: str) -> Figures:
        """Has the caller run a command, and returns its times and the total cost."""
        assert self.caller.stdin and self.caller.stdout
        before, memory, end = self._totals(), 0.0, time.monotonic() + TIMEOUT_SECONDS
        print(command, file=self.caller.stdin, flush=True)
        while not select.select([self.caller.stdout], [], [], MEMORY_SAMPLE_SECONDS)[0]:
            if time.monotonic() > end:
                raise RuntimeError(f"the caller did not finish `{command}` in {TIMEOUT_SECONDS} s")
            memory = max(memory, self._memory_mib())
        if not (line := self.caller.stdout.readline()):
            raise RuntimeError(f"the caller exited during `{command}`")
        figures = {name: total - before[name] for name, total in self._totals().items()}
        seconds, median = map(float, line.split())
        return figures | {SECONDS: seconds, MEDIAN: median, MEMORY: max(memory, self._memory_mib())}

    def processes(self) -> list[int]:
        """Returns all processes but the caller."""
        return costs.trees([*self.servers, *filter(None, [self.worker])])

    def _totals(self) -> Figures:
        own = costs.trees(self.servers) if self.worker else self.servers
        servers = costs.cpu_ms(own, with_exited_children=bool(self.worker))
        handlers, caller = costs.cpu_ms(self.processes()) - servers, costs.cpu_ms([self.caller.pid])
        return {SERVERS: servers, HANDLERS: handlers, CALLER: caller, ENTRIES: self.entries()}

    def _memory_mib(self) -> float:
        """Returns the resident memory of the handlers on the worker that has the most."""
        workers = [costs.trees([self.worker])] if self.worker else map(costs.descendants, self.servers)
        return max(map(costs.resident_mib, workers))


def start_caller(
    stack: ExitStack, command: list[str], variables: Mapping[str, str], cwd: Path
) -> subprocess.Popen[str]:
    pipe, environment = subprocess.PIPE, ENVIRONMENT | dict(variables)
    caller = stack.enter_context(
        subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, env=environment, cwd=cwd)
    )
    stack.callback(caller.kill)
    return caller


def start_stint(
    stack: ExitStack, program: str, tools: Path, language: str, keys: Mapping[str, int], *, is_distant: bool
) -> System:
    cluster = Cluster(program, local_workers=not is_distant, round_trip_ms=ROUND_TRIP_MS if is_distant else 0)
    stack.enter_context(cluster)
    if is_distant:
        cluster.add_remote_worker()
    directory = tools / language
    deploy = call = ["node", "add.js"] if language == "typescript" else [str(directory / "add")]
    if language == "python":
        directory.mkdir(exist_ok=True)
        shutil.copy(HERE / "callers/add.py", directory)
        lines = ["[tool.stint]", 'name = "add"', 'modules = ["add"]', *(f"{key} = {it}" for key, it in keys.items())]
        (directory / "pyproject.toml").write_text("\n".join(lines))
        deploy, call = [sys.executable, "-m", "stint"], [sys.executable, "-m", "add"]
    variables = {"STINT_ADDRESS": cluster.address, "KEYS": json.dumps(keys)}
    subprocess.run(
        [*deploy, "deploy"], cwd=directory, env=ENVIRONMENT | variables, stdout=subprocess.DEVNULL, check=True
    )
    return System(
        start_caller(stack, [*call, "call"], variables, directory),
        [each.pid for each in [*cluster.replicas, *cluster.remote_workers]],
        entries=lambda: int(cluster.call("/meta/cluster_status")["appliedIndex"]),
    )


def start_rival(stack: ExitStack, name: str, tools: Path, concurrency: int, *, is_distant: bool) -> System:
    """Starts one worker, and one Redis server that syncs every write."""
    work, port = Path(stack.enter_context(tempfile.TemporaryDirectory())), free_port()
    durable = ["--dir", str(work), "--appendonly", "yes", "--appendfsync", "always"]
    redis = Daemon(["redis-server", "--bind", HOST, "--port", str(port), *durable], work / "redis")
    stack.enter_context(redis.running(signal.SIGKILL))
    wait_until("Redis", lambda: "Ready to accept" in redis.log.read_text())
    worker_port = start_proxy(stack, port) if is_distant else port
    if name == "BullMQ":
        script = ["node", str(tools / "typescript/bullmq.js")]
        serve, call = [*script, str(worker_port), str(concurrency)], [*script, str(port)]
    else:
        serve = celery_command(worker_port, "-m", "celery", "--app=celery_tasks", "worker", "--concurrency=4")
        call = celery_command(port, "celery_caller.py")
    worker = stack.enter_context(Daemon(serve, work / "worker", cwd=HERE).running())
    return System(start_caller(stack, call, {}, HERE), [redis.pid], worker.pid)


def celery_command(port: int, *arguments: str) -> list[str]:
    import celery_tasks

    url = f"redis://{HOST}:{port}"
    variables = celery_tasks.configure({"broker_url": url, "result_backend": url, "worker_prefetch_multiplier": 64})
    return ["env", "C_FORCE_ROOT=1", *map("=".join, variables.items()), sys.executable, *arguments]


def start_proxy(stack: ExitStack, port: int) -> int:
    with socket.create_server((HOST, 0)) as listener:
        proxy = multiprocessing.get_context("fork").Process(
            target=lambda: asyncio.run(serve_proxy(listener, port, ROUND_TRIP_MS / 2000))
        )
        proxy.start()
        stack.callback(proxy.join)
        stack.callback(proxy.kill)
        return int(listener.getsockname()[1])
