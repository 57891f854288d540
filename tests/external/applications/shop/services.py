"""The servers around the shop: gunicorn, and a receiver for Sentry events and OTLP spans."""

import gzip
import json
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, TypeVar
from urllib.parse import urlencode
from urllib.request import ProxyHandler, build_opener

from cluster import TIMEOUT
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

T = TypeVar("T")


def until(condition: Callable[[], T | None]) -> T:
    end = time.monotonic() + TIMEOUT
    while not (value := condition()):
        assert time.monotonic() < end, f"still {value!r} after {TIMEOUT} s"
        time.sleep(0.2)
    return value


def python(*arguments: str) -> str:
    return subprocess.check_output([sys.executable, "-m", *arguments], text=True, timeout=TIMEOUT)


def deploy() -> str:
    return python("stint", "deploy", "shop.jobs", "stint.django.queues")


class Gunicorn:
    def __init__(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as listener:
            self._url = f"http://127.0.0.1:{listener.getsockname()[1]}"
            command = [
                "gunicorn",
                "--worker-class=gevent",
                f"--bind=fd://{listener.fileno()}",
                "--no-control-socket",
                "shop.wsgi",
            ]
            self._process = subprocess.Popen(command, pass_fds=[listener.fileno()])
        self._opener = build_opener(ProxyHandler({}))

    def call(self, path: str, form: dict[str, object] | None = None) -> Any:
        with self._opener.open(self._url + path, None if form is None else urlencode(form).encode(), TIMEOUT) as body:
            return json.load(body)

    def reload(self) -> None:
        self._process.send_signal(signal.SIGHUP)

    def close(self) -> None:
        self._process.terminate()
        self._process.wait()


class Receiver(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.events: list[Any] = []
        self.spans: list[Any] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()


class Handler(BaseHTTPRequestHandler):
    server: Receiver

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers["Content-Encoding"] == "gzip":
            body = gzip.decompress(body)
        if self.path == "/v1/traces":
            resources = ExportTraceServiceRequest.FromString(body).resource_spans
            self.server.spans += [span for each in resources for scope in each.scope_spans for span in scope.spans]
        else:
            self.server.events += [item for item in map(json.loads, body.splitlines()) if "exception" in item]
        self.send_response_only(200)
        self.end_headers()
