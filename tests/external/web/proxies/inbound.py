"""The manual's nginx configuration passes all gRPC services, through a rolling restart and a frozen leader."""

import contextlib
import json
import os
import signal
import ssl
import urllib.request
from pathlib import Path
from typing import Any

import grpc
from processes import STINT, TIMEOUT, log, run, running, self_sign, until

MANUAL = Path(__file__).resolve().parents[4] / "docs/operations/proxy.md"
URL = "https://127.0.0.1/stint"
REPLICAS = [1, 2, 3]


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
    configure_nginx()
    stack.enter_context(running("nginx", "nginx -p . -e stderr -c nginx.conf"))
    until("three voters", lambda: b"stint_raft_voters 3" in get(f"{URL}/metrics"))
    run(f"{STINT} login {URL} --ca site.pem --token-file admin.token")
    standard_services_pass()

    for n in REPLICAS:
        replicas[n].stop()
        requests_pass()
        replicas[n].start()
        wait_until_ready(n)

    until("a leader", lambda: status()["leaderID"])
    leader = status()["leaderID"]
    [frozen] = [n for n in REPLICAS if f"starting replica={leader}" in log(f"replica{n}")]
    os.kill(replicas[frozen].pid, signal.SIGSTOP)
    requests_pass()


def wait_until_ready(n: int) -> None:
    until(f"replica {n}", lambda: get(f"https://127.0.0.1:740{n}/readyz", "data1/ca.pem"))


def configure_nginx() -> None:
    self_sign("IP:127.0.0.1")
    text = MANUAL.read_text().split("```nginx")[1].split("```")[0]
    text = text.replace("/etc/nginx/tools", "site").replace("/etc/nginx/stint-ca.pem", "data1/ca.pem")
    for n in REPLICAS:
        text = text.replace(f"replica-{n}.example.org:7400", f"127.0.0.1:740{n}")
    paths = "".join(f"{kind}_temp_path .;" for kind in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
    top = "daemon off; master_process off; user root; pid nginx.pid; error_log stderr; events {}"
    Path("nginx.conf").write_text(f"{top} http {{ access_log off; {paths} {text} }}")


def authorization() -> dict[str, str]:
    return {"authorization": f"Bearer {Path('admin.token').read_text().strip()}"}


def get(url: str, ca: str = "site.pem") -> bytes:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(ca)
    request = urllib.request.Request(url, headers=authorization())
    with urllib.request.urlopen(request, context=context, timeout=TIMEOUT) as response:
        return bytes(response.read())


def status() -> Any:
    return json.loads(get(f"{URL}/api/v0/meta/cluster_status"))


def standard_services_pass() -> None:
    options = {"metadata": list(authorization().items()), "timeout": TIMEOUT}
    with grpc.secure_channel("127.0.0.1:443", grpc.ssl_channel_credentials(Path("site.pem").read_bytes())) as channel:
        serving = b"\x08\x01"
        assert serving in channel.unary_stream("/grpc.health.v1.Health/Watch")(b"", **options)
        list_services = b"\x3a\x00"
        for version in ["v1", "v1alpha"]:
            call = channel.stream_stream(f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo")
            assert b"stint.v0.Jobs" in next(call(iter([list_services]), **options))


def requests_pass() -> None:
    """Sends enough requests for nginx to choose each replica. Those over HTTP are not retried."""
    for _ in REPLICAS:
        get(f"{URL}/healthz")
    run(f"{STINT} job submit noop --wait --timeout {TIMEOUT}s")


with contextlib.ExitStack() as servers:
    main(servers)
