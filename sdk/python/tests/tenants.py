"""Runs docs/guides/tenants.md in one language, against a receiver that answers 429 to the large tenant."""

import json
import re
import subprocess
import time
from collections.abc import Callable
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

from cluster import ROOT, Cluster, equal

from stint import Client

GUIDE = (ROOT / "docs/guides/tenants.md").read_text()
TIMEOUT = 120


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        self.send_response(429 if self.path == "/acme" else 200)
        self.end_headers()

    def log_message(self, format: str, *args: object) -> None:
        pass


def wait_for_hold(read_table: Callable[[], str]) -> str:
    """Returns the end of the hold, once no job of the large tenant runs."""
    end = time.monotonic() + TIMEOUT
    while not (found := re.search(r"(?m)^acme +\d{3} +0 .* is held (until \S+)", table := read_table())):
        assert time.monotonic() < end, table
        time.sleep(0.1)
    return found[1]


def follow_tenants_guide(cluster: Cluster, client: Client, work: Path, deploy: list[str], send: list[str]) -> None:
    output = partial(subprocess.check_output, cwd=work, text=True, timeout=TIMEOUT)
    limit, ordered = re.findall(r"^```toml\n(.*?)^```", GUIDE, re.DOTALL | re.MULTILINE)
    show, cancel = ([str(cluster.program), *it.split()] for it in re.findall(r"(?m)^stint ([^#\n]*)", GUIDE))
    client.apply(limit + ordered)
    output(deploy)
    with ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as receiver:
        Thread(target=receiver.serve_forever, daemon=True).start()
        try:
            equal(output([*send, f"http://127.0.0.1:{receiver.server_port}"]), "200\n")
            first = wait_for_hold(lambda: str(output(show)))
            due = [job for job in client.jobs(action="deliver", status="waiting") if job.retry_from_id == job.id]
            # That ends the hold, until the next 429.
            output([str(cluster.program), "job", "retry", due[0].id])
            wait_for_hold(lambda: str(output(show)).replace(first, ""))
        finally:
            receiver.shutdown()
    other = client.submit("deliver", {"payload": json.dumps({"tenant": "acme2"})}, delay=3600)
    output(cancel)
    equal([job.id for job in client.jobs(action="deliver", status="waiting")], [other.id])
    client.cancel(other.id)
    for name in ("hooks", "tenants"):
        client.apply(f'set = "{name}"', prune=True)
