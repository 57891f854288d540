"""The ways to reach a cluster, each set up from the text that stint ships. Only gRPC repeats a failed call."""

import json
import os
import random
import re
import ssl
import time
import uuid
from collections.abc import Callable, Sequence
from contextlib import ExitStack, chdir, closing, suppress
from functools import partial
from http.client import HTTPException, HTTPSConnection
from threading import Event, Thread
from typing import Any

import grpc
from harness import ENVIRONMENT, HOST, ROOT, Cluster, Daemon, free_port
from recipes import code_block, from_manual
from stint import v0

CALLERS = ["nginx", "HAProxy", "Compose", "chart", "grpcio"]
TIMEOUT_SECONDS = 5
PUBLIC_URL = "https://tools.example.org/stint"
# Submits a job with this mark, or reads a job if the mark is empty. Raises an exception if that fails.
Caller = Callable[[str], None]


class Callers:
    def __init__(self, cluster: Cluster, stack: ExitStack) -> None:
        assert cluster.ca
        self.cluster, self.ca, self.stack = cluster, cluster.ca, stack
        self.addresses = [replica.address for replica in cluster.replicas]
        self.job = cluster.call("/jobs", {"action": "noop"})["id"]
        self.tls = ssl.create_default_context(cafile=cluster.ca)
        # The proxies borrow a replica's certificate.
        self.tls.check_hostname = False

    def start(self, names: Sequence[str]) -> dict[str, Caller]:
        starts: list[Callable[[], Caller]] = [
            partial(self.proxy, "nginx"),
            partial(self.proxy, "haproxy"),
            self.compose,
            self.service,
            self.grpcio,
        ]
        return {name: start() for name, start in zip(CALLERS, starts, strict=True) if name in names}

    def proxy(self, name: str) -> Caller:
        root, port = self.cluster.directory, free_port()
        site = root / self.cluster.replicas[0].id / "client"
        self.run(from_manual(name, root / name, port, self.addresses, site, self.ca))
        return partial(self.http, f"{HOST}:{port}")

    def compose(self) -> Caller:
        address = f"{HOST}:{free_port()}"
        variables = {"LISTEN": address, "CA": str(self.ca), **dict(zip("ABC", self.addresses, strict=True))}
        command = ["haproxy", "-db", "-f", f"{ROOT}/deploy/docker/config/haproxy.cfg"]
        self.run(Daemon(command, self.cluster.directory / "compose", ENVIRONMENT | variables))
        return partial(self.http, address)

    def service(self) -> Caller:
        """Models a Kubernetes service: it probes as the chart says, and its endpoints change without a delay."""
        text = (ROOT / "deploy/helm/stint/templates/_replica.tpl").read_text().partition("readinessProbe:")[2]
        period, timeout, threshold = (
            int(re.findall(rf"{key}: (\d+)", text)[0])
            for key in ["periodSeconds", "timeoutSeconds", "failureThreshold"]
        )
        failures, stop = dict.fromkeys(self.addresses, 0), Event()
        self.stack.callback(stop.set)

        def probe(address: str) -> None:
            due = time.monotonic() + random.uniform(0, period)
            while not stop.wait(due - time.monotonic()):
                due, count = max(due + period, time.monotonic()), failures[address] + 1
                with suppress(OSError, HTTPException):
                    self.request(address, "/readyz", None, timeout)
                    count = 0
                failures[address] = count

        def call(mark: str) -> None:
            ready = [address for address, count in failures.items() if count < threshold]
            if not ready:
                raise ConnectionRefusedError("the service has no endpoint")
            self.http(random.choice(ready), mark)

        for address in self.addresses:
            Thread(target=probe, args=[address], daemon=True).start()
        return call

    def grpcio(self) -> Caller:
        """Uses the service config, credentials and options of the guide's Python example."""
        page, directory = "guides/grpc.md", self.cluster.directory
        (directory / "service.json").write_text(code_block(page, "json"))
        os.environ.update(STINT_CA=str(self.ca), STINT_TOKEN=self.cluster.token)
        setup = re.sub(r"from stint.*", "", code_block(page, "python").partition("with grpc.")[0])
        names: dict[str, Any] = {}
        with chdir(directory):
            exec(setup, names)  # noqa: S102
        channel = grpc.secure_channel(f"ipv4:{self.cluster.address}", names["credentials"], names["options"])
        self.stack.enter_context(channel)
        submit, get = (channel.unary_unary(f"/stint.v0.Jobs/{method}") for method in ["SubmitJob", "GetJob"])

        def call(mark: str) -> None:
            if mark:
                parameters = v0.StringMap(entries={"mark": mark})
                job = v0.SubmitJobRequest(action="noop", parameters=parameters, idempotency_key=str(uuid.uuid4()))
                submit(job.SerializeToString(), timeout=TIMEOUT_SECONDS)
            else:
                get(v0.GetJobRequest(id=self.job).SerializeToString(), timeout=TIMEOUT_SECONDS)

        return call

    def run(self, proxy: Daemon) -> None:
        proxy.start()
        self.stack.callback(proxy.kill)

    def http(self, address: str, mark: str) -> None:
        body = json.dumps({"action": "noop", "parameters": {"mark": mark}}) if mark else None
        self.request(address, "/stint/api/v0/jobs" + ("" if mark else f"/{self.job}"), body, TIMEOUT_SECONDS)

    def request(self, address: str, path: str, body: str | None, timeout: float) -> None:
        headers = {"authorization": f"Bearer {self.cluster.token}", "content-type": "application/json"}
        with closing(HTTPSConnection(address, timeout=timeout, context=self.tls)) as connection:
            connection.request("POST" if body else "GET", path, body, headers)
            response = connection.getresponse()
            text = response.read()
        if response.status not in (200, 202):
            raise ConnectionError(f"{response.status} {text[:200]!r}")
