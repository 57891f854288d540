"""The manual's nginx and HAProxy configurations pass all services through rotations and faults, and repeat no POST."""

import contextlib
import json
import os
import shutil
import signal
import ssl
import urllib.error
import urllib.request
from collections.abc import Iterator
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread
from typing import Any, ClassVar

import grpc
from harness import Daemon
from processes import STINT, TIMEOUT, log, run, running, self_sign, until
from recipes import from_manual

URL = "https://127.0.0.1/stint"
PORTS = {"nginx": 443, "haproxy": 444}
URLS = [f"https://127.0.0.1:{port}/stint" for port in PORTS.values()]
REPLICAS = [1, 2, 3]
NAMES = {1: "one", 2: "two", 3: "three"}
ROTATIONS = 4


def main(stack: contextlib.ExitStack) -> None:
    run("ip link set lo up")
    replicas = {}
    for n in REPLICAS:
        command = "create" if n == 1 else f"join {run(f'{STINT} cluster invite').split()[-1]}"
        ports = f"--advertise 127.0.0.1 --allow-loopback --client-port 740{n} --peer-port 750{n}"
        run(f"{STINT} cluster {command} --config {n}.toml --data-dir data{n} {ports}")
        serve = f"{STINT} serve --config {n}.toml --set replica.public_url={URL}"
        replicas[n] = stack.enter_context(running(f"replica{n}", serve))
        wait_until_ready(n)
        until(
            "a login", lambda: run(f"{STINT} login https://127.0.0.1:7401 --ca data1/ca.pem --token-file admin.token")
        )
    self_sign("IP:127.0.0.1,DNS:stint,DNS:ready.stint")
    shutil.copy("data1/ca.pem", "first-ca.pem")
    with proxies("first-ca.pem"):
        until("three voters", lambda: b"stint_raft_voters 3" in get(f"{URL}/metrics"))
        run(f"{STINT} login {URL} --ca site.pem --token-file admin.token")
        for _ in range(ROTATIONS):
            run(f"{STINT} cluster rotate-authority --wait")
    # New processes cannot resume the TLS sessions from before the rotations.
    with proxies("first-ca.pem"):
        for port in PORTS.values():
            standard_services_pass(port)
        faults_pass(replicas)
    for replica in replicas.values():
        replica.kill()
    no_post_is_repeated()


def faults_pass(replicas: dict[int, Daemon]) -> None:
    for n in REPLICAS:
        replicas[n].stop()
        requests_pass()
        replicas[n].start()
        wait_until_ready(n)

    until("a leader", lambda: status()["leaderID"])
    leader = status()["leaderID"]
    [frozen] = [n for n in REPLICAS if f"starting replica={leader}" in log(f"replica{n}")]
    os.kill(replicas[frozen].pid, signal.SIGSTOP)
    until("HAProxy's check", lambda: log("haproxy").rpartition(f"stint/{NAMES[frozen]} is ")[2].startswith("DOWN"))
    requests_pass()

    # Without a majority no replica is ready, and callers still get the last one's answer.
    replicas[frozen].kill()
    replicas[frozen % 3 + 1].kill()
    for url in URLS:
        until("a refusal", partial(is_refused, url))


def is_refused(url: str) -> bool:
    return b"no contact with a" in post(url)


class FailingReplica(BaseHTTPRequestHandler):
    """Reports that it is ready, and fails after it has read a POST. A real replica does so only by chance."""

    paths: ClassVar[list[str]] = []

    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["content-length"]))
        self.paths.append(self.path)
        if self.path.endswith("unknown"):
            self.send_error(503)

    def log_message(self, *_: object) -> None:
        pass


def no_post_is_repeated() -> None:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain("site.pem", "site.key")
    for n in REPLICAS:
        server = ThreadingHTTPServer(("127.0.0.1", 7400 + n), FailingReplica)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        Thread(target=server.serve_forever, daemon=True).start()
    with proxies("site.pem"):
        for url in URLS:
            for query in ["?closed", "?unknown"]:
                FailingReplica.paths.clear()
                post(url, query)
                assert len(FailingReplica.paths) == 1, (url, FailingReplica.paths)


def wait_until_ready(n: int) -> None:
    until(f"replica {n}", lambda: get(f"https://127.0.0.1:740{n}/readyz", "data1/ca.pem"))


@contextlib.contextmanager
def proxies(ca: str) -> Iterator[None]:
    """Runs both proxies, which trust `ca`."""
    addresses = [f"127.0.0.1:740{n}" for n in REPLICAS]
    with contextlib.ExitStack() as stack:
        for name, port in PORTS.items():
            shutil.rmtree(name, ignore_errors=True)
            proxy = from_manual(name, Path(name).resolve(), port, addresses, Path("site"), Path(ca))
            stack.enter_context(proxy.running(signal.SIGKILL))
        for url in URLS:
            until("the proxy", partial(answers, url))
        yield


def answers(url: str) -> bool:
    get(f"{url}/healthz")
    return True


def authorization() -> dict[str, str]:
    return {"authorization": f"Bearer {Path('admin.token').read_text().strip()}"}


def get(url: str, ca: str = "site.pem", body: bytes | None = None) -> bytes:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca)
    request = urllib.request.Request(url, body, authorization() | {"content-type": "application/json"})
    with urllib.request.urlopen(request, context=context, timeout=TIMEOUT) as response:
        return bytes(response.read())


def post(url: str, query: str = "") -> bytes:
    """Submits a job, and returns the body of the response or the error."""
    try:
        return get(f"{url}/api/v0/jobs{query}", body=b'{"action": "noop"}')
    except urllib.error.HTTPError as error:
        return error.read()


def status() -> Any:
    return json.loads(get(f"{URL}/api/v0/meta/cluster_status"))


def standard_services_pass(port: int) -> None:
    options = {"metadata": list(authorization().items()), "timeout": TIMEOUT}
    credentials = grpc.ssl_channel_credentials(Path("site.pem").read_bytes())
    with grpc.secure_channel(f"127.0.0.1:{port}", credentials) as channel:
        serving = b"\x08\x01"
        assert serving in channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", **options)
        list_services = b"\x3a\x00"
        for version in ["v1", "v1alpha"]:
            call = channel.stream_stream(f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")
            assert b"stint.v0.Jobs" in next(call(iter([list_services]), **options))


def requests_pass() -> None:
    """Sends enough requests for each proxy to choose each replica. Those over HTTP are not retried."""
    for url in URLS:
        for _ in REPLICAS:
            get(f"{url}/healthz")
        client = f"{STINT} --address {url} --ca site.pem --token-file admin.token"
        run(f"{client} job submit noop --wait --timeout {TIMEOUT}s")


with contextlib.ExitStack() as servers:
    main(servers)
