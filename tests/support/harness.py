"""Starts clusters of real processes for all Python tests and benchmarks, and compares two programs.

It needs only the standard library. `stint.testing` would add the package's dependencies, and its `stint dev` has no
TLS, tokens or settings.

def measure(program: str) -> Figures:
    with Cluster(program) as cluster:
        cluster.apply('[actions.hello]\\nshell = "echo hello"')
        return {"one job, s": timed(lambda: cluster.cli("job", "submit", "hello", "--wait"))}

options = argument_parser(__doc__).parse_args()
compare(options.old, options.new, options.rounds, measure)
"""

import argparse
import asyncio
import json
import multiprocessing
import os
import random
import signal
import socket
import ssl
import statistics
import subprocess
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Self, TypeVar

T = TypeVar("T")
# One round's measurements. A name includes its unit.
Figures = dict[str, float]

ROOT = Path(__file__).resolve().parents[2]
HOST = "127.0.0.1"
# Below the ephemeral range, so that no outgoing connection takes the port of a stopped replica.
PORTS = iter(random.sample(range(20000, 32000), 12000))
TIMEOUT_SECONDS = 120
TAIL_LINES = 8
PROXY_READ_BYTES = 1 << 20
# The user's own cluster, token and configuration must not reach a test.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("STINT_")}
HTTP = urllib.request.build_opener(urllib.request.ProxyHandler({}))
REPLICA_CONFIG = """
[replica]
id = "{id}"
data_dir = "data"
client_address = "{address}"
peer_address = "{peer_address}"
insecure_open = true
[cluster]
id = "00000000000000000000000000000001"
members = [{members}]
[worker]
enabled = {has_worker}
declared_actions = true
"""


class Daemon:
    """A background process, such as a replica or a remote worker. Its log is in a new directory."""

    def __init__(
        self,
        command: Sequence[str],
        directory: Path,
        environment: Mapping[str, str] = ENVIRONMENT,
        cwd: Path | None = None,
    ) -> None:
        directory.mkdir()
        self.command = list(command)
        self.environment = environment
        self.data_dir = directory / "data"
        self.log = directory / "log"
        self._cwd = cwd
        # This stays set after a crash, until `stop` is called.
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        assert self.process, "the process has not been started"
        return self.process.pid

    @property
    def is_running(self) -> bool:
        process = self.process
        return process is not None and process.poll() is None

    def start(self) -> None:
        """Starts the process without waiting for it to be ready."""
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment, cwd=self._cwd
            )

    def wait(self) -> int:
        """Waits for the process to exit, and returns its exit code."""
        assert self.process, "the process has not been started"
        return self.process.wait(TIMEOUT_SECONDS)

    def stop(self, how: signal.Signals | None = signal.SIGTERM) -> None:
        """Sends the signal, if any, and waits for the process to exit."""
        if self.process:
            if how:
                self.process.send_signal(how)
            try:
                self.wait()
            finally:
                self.process.kill()
                self.process = None

    def kill(self) -> None:
        self.stop(signal.SIGKILL)

    @contextmanager
    def running(self, stop_with: signal.Signals = signal.SIGTERM) -> Iterator[Self]:
        """Runs the process inside a `with` block, and adds the end of its log to an exception."""
        self.start()
        try:
            yield self
        except Exception as error:
            error.add_note(self.tail())
            raise
        finally:
            self.stop(stop_with)

    def tail(self) -> str:
        return "\n".join([f"{self.log}:", *self.log.read_text(errors="replace").splitlines()[-TAIL_LINES:]])


class Replica(Daemon):
    def __init__(self, program: str, number: int, root: Path, settings: Sequence[str], host: str = "") -> None:
        self.config = root / f"replica-{number}" / "stint.toml"
        options = [f"--config={self.config}", *(f"--set={setting}" for setting in settings)]
        super().__init__([program, "serve", *options], self.config.parent)
        self.id = replica_id(number)
        self.host = host or HOST
        self.port = 7400 if host else free_port()
        self.address = f"{self.host}:{self.port}"
        self.peer_address = f"{self.host}:{7500 if host else free_port()}"
        self.url = f"http://{self.address}"
        self.token = ""
        self.http = HTTP

    def set(self, key: str, value: str | bool | Path) -> None:
        """Overrides a key of the configuration from the next start on."""
        self.command.append(f"--set={key}={json.dumps(value, default=str)}")

    def call(self, path: str, body: object = None, *, method: str | None = None, key: str = "") -> Any:
        """Calls a route below /api/v0, by default with GET, or with POST if there is a body."""
        data = None if body is None else json.dumps(body).encode()
        url, headers = f"{self.url}/api/v0{path}", {"content-type": "application/json"}
        if key:
            headers["idempotency-key"] = key
        if self.token:
            headers["authorization"] = f"Bearer {self.token}"
        request = urllib.request.Request(url, data, headers, method=method)
        try:
            with self.http.open(request, timeout=TIMEOUT_SECONDS) as reply:
                return json.loads(reply.read() or "{}")
        except urllib.error.HTTPError as error:
            error.add_note(f"{url}: {error.read().decode()}")
            raise

    def count_workers(self) -> int:
        return sum(worker["status"] == "running" for worker in self.call("/workers")["workers"])

    def wait_until_ready(self, workers: int = 0) -> None:
        """Waits until the replica answers a read, and lists at least this many running workers."""

        def answers() -> bool:
            if not self.is_running:
                raise RuntimeError(f"replica {self.id} has exited:\n{self.tail()}")
            return self.count_workers() >= workers

        wait_until(f"replica {self.id}", answers)

    def restart(self, how: signal.Signals = signal.SIGTERM) -> float:
        """Stops the replica if it is running. Returns the seconds from its next start until it is ready."""
        self.stop(how)
        self.start()
        return timed(self.wait_until_ready)


class Cluster:
    """Replicas that run inside a `with` block.

    `settings` are KEY=VALUE, as for `stint serve --set`, and `config` continues the [worker] table of each replica's
    file. With `hosts`, each replica has one of these addresses and the default ports, instead of free ports on HOST.

    With `round_trip_ms`, the replicas advertise proxies, because a remote worker discovers the advertised addresses.
    `address`, `call` and `cli` bypass the proxies. With `requires_tokens` or `tls`, they use an administrator's token.
    With `tls`, the cluster's directory has the files of deploy/certificates.sh.
    """

    def __init__(
        self,
        program: str,
        *,
        size: int = 3,
        hosts: Sequence[str] = (),
        local_workers: bool = True,
        requires_tokens: bool = False,
        tls: bool = False,
        round_trip_ms: float = 0,
        settings: Sequence[str] = (),
        config: str = "",
        environment: Mapping[str, str] = ENVIRONMENT,
        directory: Path | None = None,
    ) -> None:
        self.program = program
        self._local_workers = local_workers
        self._requires_tokens = requires_tokens or tls
        self._round_trip_ms = round_trip_ms
        self._config = config
        self._stack = ExitStack()
        self.directory = directory or Path(self._stack.enter_context(tempfile.TemporaryDirectory(prefix="stint-test-")))
        self.ca = self.directory / "ca.pem" if tls else None
        self.token = ""
        self.replicas = [
            Replica(program, number, self.directory, settings, host)
            for number, host in enumerate(hosts or [""] * size, 1)
        ]
        for replica in self.replicas:
            replica.environment = environment
        self.remote_workers: list[Daemon] = []
        self.advertised: list[str] = []
        self.address = ",".join(replica.address for replica in self.replicas)

    def __enter__(self) -> Self:
        try:
            if not self.advertised:
                self.initialize()
            self._stack.callback(self.stop_replicas)
            self.start()
        except BaseException:
            self._stack.close()
            raise
        return self

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> None:
        with self._stack:
            if error:
                error.add_note("\n".join(replica.tail() for replica in self.replicas))

    def initialize(self) -> None:
        """Creates the configuration files and data directories. A `with` block does this if the caller has not."""
        self.advertised = [self._advertise(replica) for replica in self.replicas]
        members = ", ".join(
            f'{{ id = "{it.id}", client_address = "{advertised}", peer_address = "{it.peer_address}" }}'
            for it, advertised in zip(self.replicas, self.advertised, strict=True)
        )
        if self.ca:
            self._create_certificates()
        token_file = self.directory / "admin.token"
        for replica in self.replicas:
            config = REPLICA_CONFIG.format(**vars(replica), members=members, has_worker=json.dumps(self._local_workers))
            replica.config.write_text(config + self._config)
            options = []
            if self._requires_tokens:
                replica.set("replica.insecure_open", False)
                options = [] if token_file.exists() else [f"--admin-token-file={token_file}"]
            run([self.program, "init", *replica.command[2:], *options], replica.environment)
            self.token = replica.token = token_file.read_text().strip() if self._requires_tokens else ""

    def start(self) -> None:
        """Starts the stopped replicas, and waits until each lists the workers of all. Fails if one has crashed."""
        for replica in self.replicas:
            if not replica.process:
                replica.start()
        for replica in self.replicas:
            replica.wait_until_ready(len(self.replicas) if self._local_workers else 0)

    def call(self, path: str, body: object = None, *, method: str | None = None, key: str = "") -> Any:
        """Calls the first running replica."""
        return self._first_running().call(path, body, method=method, key=key)

    def command(self, *arguments: str, token: str = "") -> list[str]:
        options = {"address": self.address, "ca": self.ca, "token": token or self.token}
        return [self.program, *(f"--{name}={value}" for name, value in options.items() if value), *arguments]

    def cli(self, *arguments: str) -> str:
        """Runs a command that must succeed, and returns its standard output."""
        return run(self.command(*arguments))

    def apply(self, jobs_file: str) -> None:
        """Applies the text of a jobs file."""
        path = self.directory / "jobs.toml"
        path.write_text(jobs_file)
        self.cli("apply", str(path))

    def leader(self) -> Replica:
        running = {replica.id: replica for replica in self.replicas if replica.is_running}
        return wait_until("a leader", lambda: running.get(self.call("/meta/cluster_status").get("leaderID")))

    def add_remote_worker(self, settings: Sequence[str] = (), *, labels: Sequence[str] = ()) -> Daemon:
        """Starts a worker that runs all declared actions, and waits until it has joined."""
        invite = ["--output=json", "worker", "invite", *(f"--labels={label}" for label in labels)]
        invitation = json.loads(self.cli(*invite))["invitation"]
        directory = self.directory / f"worker-{len(self.remote_workers) + 1}"
        options = [f"--data-dir={directory}/data", f"--invitation={invitation}", *(f"--set={it}" for it in settings)]
        worker = Daemon([self.program, "worker", "run", *options], directory)
        before = self._first_running().count_workers()
        self.remote_workers.append(self._stack.enter_context(worker.running()))

        def has_joined() -> bool:
            if not worker.is_running:
                raise RuntimeError(f"the remote worker has exited:\n{worker.tail()}")
            return self._first_running().count_workers() > before

        wait_until("the remote worker", has_joined)
        return worker

    def stop_replicas(self) -> None:
        """Signals all replicas together, so that the last one does not wait for a quorum."""
        for replica in self.replicas:
            if replica.is_running:
                os.kill(replica.pid, signal.SIGTERM)
        with ExitStack() as stack:
            for replica in self.replicas:
                # A second signal would make the replica exit at once.
                stack.callback(replica.stop, None)

    def _first_running(self) -> Replica:
        return next(replica for replica in self.replicas if replica.is_running)

    def _create_certificates(self) -> None:
        root = self.directory
        run([f"{ROOT}/deploy/certificates.sh", str(root), *(f"{it.id}={it.host}" for it in self.replicas)])
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca))
        for replica in self.replicas:
            replica.url = f"https://{replica.address}"
            replica.http = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
            replica.set("cluster.id", (root / "cluster-id").read_text().strip())
            replica.set("cluster.admin_token_hash", (root / "admin.token.sha256").read_text().strip())
            for side, ca in {"client": "ca.pem", "peer": "peer-ca.pem"}.items():
                replica.set(f"tls.{side}_certificate", root / replica.id / f"{side}.pem")
                replica.set(f"tls.{side}_key", root / replica.id / f"{side}.key")
                replica.set(f"tls.{side}_ca", root / ca)

    def _advertise(self, replica: Replica) -> str:
        if not self._round_trip_ms:
            return replica.address
        with socket.create_server((HOST, 0)) as listener:
            # A thread would compete with the benchmark for the interpreter lock.
            proxy = multiprocessing.get_context("fork").Process(
                target=lambda: asyncio.run(serve_proxy(listener, replica.port, self._round_trip_ms / 2000))
            )
            proxy.start()
            self._stack.callback(proxy.join)
            self._stack.callback(proxy.kill)
            return f"{HOST}:{listener.getsockname()[1]}"


async def serve_proxy(listener: socket.socket, port: int, one_way_seconds: float) -> None:
    """Forwards connections to `port`. It reads on while earlier bytes wait, so the rate is not limited."""

    async def forward(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        def deliver(data: bytes) -> None:
            if not target.is_closing():
                target.write(data)

        target.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with suppress(OSError):
            while data := await source.read(PROXY_READ_BYTES):
                asyncio.get_running_loop().call_later(one_way_seconds, deliver, data)
                await target.drain()
        await asyncio.sleep(one_way_seconds)
        target.close()

    async def connect(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            from_server, to_server = await asyncio.open_connection(HOST, port, limit=PROXY_READ_BYTES)
            await asyncio.gather(forward(from_client, to_server), forward(from_server, to_client))
        to_client.close()

    server = await asyncio.start_server(connect, sock=listener, limit=PROXY_READ_BYTES)
    await server.serve_forever()


def argument_parser(description: str | None, *, rounds: int = 3) -> argparse.ArgumentParser:
    """Returns a parser for `OLD_PROGRAM NEW_PROGRAM [--rounds N]`, to which a benchmark adds its sizes."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("old", metavar="OLD_PROGRAM", type=os.path.abspath)
    parser.add_argument("new", metavar="NEW_PROGRAM", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=rounds, help="default: %(default)s")
    return parser


def compare(old: str, new: str, rounds: int, measure: Callable[[str], Figures]) -> tuple[Figures, Figures]:
    """Prints and returns the medians of both programs. They take turns to go first, because a VM's speed drifts."""
    samples: dict[str, dict[str, list[float]]] = {"old": {}, "new": {}}
    order = [("old", old), ("new", new)]
    for number in range(1, rounds + 1):
        for side, program in order:
            for name, value in measure(program).items():
                samples[side].setdefault(name, []).append(value)
                print(f"round {number}, {side}: {name}: {format_figure(value)}", flush=True)
        order.reverse()
    before, after = ({name: statistics.median(values) for name, values in it.items()} for it in samples.values())
    print(f"\n| median of {rounds} | old | new | new / old |\n|---|---|---|---|")
    for name in before | after:
        ratio = after[name] / before[name] if before.get(name) and name in after else None
        print(f"| {name} |", *(f"{format_figure(value)} |" for value in (before.get(name), after.get(name), ratio)))
    return before, after


def format_figure(value: float | None) -> str:
    if value is None:
        return "-"
    return f"{value:,.0f}" if abs(value) >= 100 else f"{value:.3g}"


def timed(work: Callable[[], object]) -> float:
    """Returns the seconds that `work` takes."""
    started = time.perf_counter()
    work()
    return time.perf_counter() - started


def wait_until(what: str, check: Callable[[], T | None], *, seconds: float = TIMEOUT_SECONDS, pause: float = 0.02) -> T:
    """Returns the first true result of `check`. Connection and HTTP errors count as false."""
    deadline, last_error = time.monotonic() + seconds, None
    while time.monotonic() < deadline:
        try:
            if result := check():
                return result
        except OSError as error:
            last_error = error
        time.sleep(pause)
    raise RuntimeError(f"waited {seconds} s for {what}") from last_error


def run(command: Sequence[str], environment: Mapping[str, str] = ENVIRONMENT) -> str:
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, env=environment, check=False
    )
    if done.returncode != 0:
        raise RuntimeError(f"`{' '.join(command)}` exited with {done.returncode}: {done.stderr}")
    return done.stdout


def replica_id(number: int) -> str:
    return f"{number:012x}"


def free_port(count: int = 1) -> int:
    """Returns the first of `count` consecutive free ports."""
    for first in PORTS:
        with suppress(OSError):
            for port in range(first, first + count):
                socket.create_server((HOST, port)).close()
            return first
    raise RuntimeError("no free port")
