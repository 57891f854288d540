"""Helpers for operating the compose project in the working directory and for sending it requests."""

import http.client
import json
import socket
import ssl
import subprocess
import threading
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")
PATIENCE = 180
REPLICAS = ["replica-a", "replica-b", "replica-c"]


class Refused(Exception):
    """An error response."""


def run(*command: str) -> str:
    done = subprocess.run(
        command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=5 * PATIENCE, check=False
    )
    if done.returncode != 0:
        raise Refused(f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


def docker(*args: str) -> str:
    return run("docker", *args)


def compose(*args: str) -> str:
    return run("docker-compose", *args)


def container(service: str) -> str:
    return docker("ps", "--all", "--quiet", "--filter", f"label=com.docker.compose.service={service}")


def inspect(service: str) -> Any:
    return json.loads(docker("inspect", container(service)))[0]


def wait_for(what: str, look: Callable[[], T]) -> T:
    began = time.monotonic()
    seen: object = None
    while (waited := time.monotonic() - began) < PATIENCE:
        try:
            if found := look():
                return found
            seen = found
        except (OSError, http.client.HTTPException, Refused) as error:
            seen = error
        time.sleep(min(0.1 + waited / 2, 1))  # most looks start a program of the engine
    raise AssertionError(f"timed out waiting for {what}: {seen}")


def call(path: str, body: object = None, *, key: str = "", at: str = "") -> Any:
    """Sends one request, through the load balancer or to one replica."""
    host = inspect(at)["NetworkSettings"]["Networks"]["stint_default"]["IPAddress"] if at else "127.0.0.1"
    if not host:
        raise Refused(f"{at} has no address")
    context = ssl.create_default_context(cafile="files/ca.pem")
    token = Path("files/admin.token").read_text().strip()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    headers |= {"Idempotency-Key": key} if key else {}
    connection = http.client.HTTPConnection("localhost")
    plain = socket.create_connection((host, 7400), timeout=30)
    with context.wrap_socket(plain, server_hostname="localhost") as connection.sock:
        text = None if body is None else json.dumps(body)
        connection.request("POST" if text else "GET", f"/api/v0/{path}", text, headers)
        answer = connection.getresponse()
        if answer.status >= 300:
            raise Refused(f"{path}: {answer.status} {answer.read()!r}")
        return json.load(answer)


def get(path: str, at: str = "") -> Any:
    return wait_for(f"{path} {at}", lambda: call(path, at=at))


def submit(action: str, **more: object) -> str:
    key = str(uuid.uuid4())
    return str(wait_for("a job to be accepted", lambda: call("jobs", {"action": action, **more}, key=key))["id"])


def ended(job: str) -> Any:
    wait_for(f"the end of job {job}", lambda: call(f"jobs/{job}")["status"] in ("done", "error", "cancel"))
    return get(f"jobs/{job}")


def output(job: str) -> str:
    assert ended(job)["status"] == "done", ended(job)
    return "\n".join(line["data"] for line in get(f"jobs/{job}/logs"))


def leader() -> str:
    def look() -> str:
        members = call("meta/cluster_status")["members"]
        return next((one["clientAddress"].partition(":")[0] for one in members if one["isLeader"]), "")

    return wait_for("a leader", look)


def risen_level() -> int:
    """Returns the feature level once it is the newest that the replicas support."""

    def look() -> int:
        status = call("meta/cluster_status")
        return int(status["featureLevel"]) if status["featureLevel"] == status["newestFeatureLevel"] else 0

    return wait_for("the feature level to rise", look)


def wait_until_whole(workers: int = 4) -> None:
    for replica in REPLICAS:
        get("workers", at=replica)
    wait_for("all voters", lambda: [one["isVoter"] for one in call("meta/cluster_status")["members"]] == [True] * 3)
    wait_for("all workers", lambda: [one["status"] for one in call("workers")["workers"]] == ["running"] * workers)


class Load:
    """Submits jobs continuously, and finally checks that each accepted job is done and has its output."""

    def __init__(self) -> None:
        self.jobs: list[str] = []
        self.longest = 0.0
        self.over = threading.Event()
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.thread.start()
        self.goes_on("before")

    def work(self) -> None:
        while not self.over.wait(0.5):
            began = time.monotonic()
            self.jobs.append(submit("hello", parameters={"name": str(len(self.jobs))}))
            self.longest = max(self.longest, time.monotonic() - began)

    def goes_on(self, when: str) -> None:
        enough = len(self.jobs) + 5
        wait_for(f"more jobs, {when}", lambda: len(self.jobs) >= enough)
        assert ended(self.jobs[-1])["status"] == "done"
        print(f"  {when}: the slowest submission took {self.longest:.1f} s")
        self.longest = 0

    def end(self) -> None:
        self.over.set()
        self.thread.join()
        for number, job in enumerate(self.jobs):
            assert f"hello, {number}" in output(job).splitlines(), job
        print(f"  all {len(self.jobs)} jobs are done")
