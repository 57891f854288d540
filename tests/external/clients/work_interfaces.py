"""The interfaces of `work.py`. Each performs an operation on a job id, and answers in the terms of the model."""

import json
import queue
import shlex
import subprocess
import urllib.error
from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from typing import Any, Protocol, runtime_checkable

from harness import ENVIRONMENT, HTTP, Cluster
from terminal import open_terminal

# The answer of a screen that has no control for the operation. That is right only if the operation changes nothing.
NOT_OFFERED = "not offered"
LATER = "2100-01-01T00:00:00Z"
TIMEOUT_SECONDS = 30


def lines_of(url: str) -> list[str]:
    with HTTP.open(url, timeout=TIMEOUT_SECONDS) as reply:
        return [json.loads(line)["data"] for line in reply if line.strip()]


def http(cluster: Cluster, operation: str, id: str) -> Any:
    path, waited = f"/jobs/{id}", f"/jobs/{id}?followRetries=true&wait={TIMEOUT_SECONDS}s"
    calls: dict[str, Callable[[], object]] = {
        "get": lambda: cluster.call(path),
        "tries": lambda: [it["status"] for it in cluster.call(f"{path}/attempts").get("tries", [])],
        "wait": lambda: cluster.call(waited)["status"],
        "result": lambda: cluster.call(waited).get("result"),
        "follow": lambda: lines_of(f"{cluster.replicas[0].url}/api/v0{path}/logs?stream=true&followRetries=true"),
        "after": lambda: cluster.call("/jobs", {"action": "noop", "after": [id]})["id"],
    }
    try:
        if operation in calls:
            return calls[operation]()
        route, body = {
            "delete": ("", None),
            "retry at": ("/retry", {"scheduledAt": LATER}),
            "correct": ("/retry", {"parameters": {"address": "new"}}),
            "again": ("/retry?again=true", None),
            "update": ("/retry?update=true", {"scheduledAt": LATER}),
        }.get(operation, (f"/{operation}", None))
        cluster.call(path + route, body, method="POST" if route else "DELETE")
    except urllib.error.HTTPError as error:
        return {404: "missing", 409: "conflict"}.get(error.code, error.code)
    return "ok"


def refusal_of(message: str) -> str:
    is_conflict = any(it in message for it in ("nothing was changed", "has already finished", "only finished work"))
    return "missing" if "no such job" in message else "conflict" if is_conflict else message


def command_line(cluster: Cluster, operation: str, id: str) -> Any:
    arguments = {
        "tries": ["attempts", id],
        "result": ["result", id, "--wait"],
        "follow": ["logs", id, "--follow"],
        "after": ["submit", "noop", "--after", id],
        "retry at": ["retry", id, "--at", LATER],
        "correct": ["retry", id, "--param", "address=new"],
        "again": ["retry", id, "--again"],
    }.get(operation, [operation, id])
    command = cluster.command("--output=json", f"--timeout={TIMEOUT_SECONDS}s", "job", *arguments)
    done = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, check=False)
    if done.returncode != 0 and operation not in ("wait", "result"):
        return refusal_of(done.stderr)
    if operation == "follow":
        return [json.loads(line)["data"] for line in done.stdout.splitlines()]
    answer = json.loads(done.stdout or "{}")
    if operation in ("wait", "result"):
        assert (done.returncode == 0) == (answer["status"] == "done"), f"exit code {done.returncode} for {answer}"
    tries = [it["status"] for it in answer.get("tries", [])]
    answers = {"get": answer, "tries": tries, "after": answer.get("id")}
    return (answers | {"wait": answer.get("status"), "result": answer.get("result")}).get(operation, "ok")


def top(cluster: Cluster, operation: str, id: str) -> Any:
    job, key = cluster.call(f"/jobs/{id}"), operation[0]
    only_row = rf"{id}\n.*END REASON\n{id[:18]}.*\n\n"
    with open_terminal(cluster.command("top")) as terminal:
        terminal.wait_for("q quit")
        terminal.press(f"/text={job['parameters']['gate']} {id}\r")
        # The keys appear once `stint top` knows the caller's role.
        screen = terminal.wait_for(rf"{only_row}(?s:.*)d delete").string
        if f"{key} {operation}" not in screen:
            return NOT_OFFERED
        terminal.press(key)
        terminal.wait_for(rf"(?s)job {id}.*y  yes")
        terminal.press("y")
        done = "requested cancellation|deleted job|is due now|retrying"
        refusal = terminal.wait_for(f"{done}|failed: (.*)")[1]
        return refusal_of(refusal) if refusal else "ok"


Interface = Callable[[Cluster, str, str], Any]


@runtime_checkable
class View(Protocol):
    """A view of the web page. It shows the job before the operation, and has to follow its changes."""

    def offers(self, operation: str, state: str) -> bool: ...
    def showing(self, cluster: Cluster, id: str) -> AbstractContextManager[None]: ...


def client(driver: str, stack: ExitStack) -> Interface:
    """Returns the interface of a driver, which is given as NAME=COMMAND. Its processes last as long as the stack."""
    name, _, command = driver.partition("=")
    idle: queue.SimpleQueue[subprocess.Popen[str]] = queue.SimpleQueue()

    def exchange(cluster: Cluster, line: str) -> tuple[list[str], str]:
        try:
            process = idle.get_nowait()
        except queue.Empty:
            variables, pipe = {**ENVIRONMENT, "STINT_ADDRESS": cluster.replicas[0].url}, subprocess.PIPE
            arguments = [*shlex.split(command), str(TIMEOUT_SECONDS)]
            process = subprocess.Popen(arguments, stdin=pipe, stdout=pipe, text=True, env=variables)
            stack.enter_context(process)
        assert process.stdin and process.stdout
        print(line, file=process.stdin, flush=True)
        items = []
        while (outcome := process.stdout.readline().removesuffix("\n")).startswith("- "):
            items.append(outcome[2:])
        assert outcome, "the driver has exited"
        idle.put(process)
        return items, outcome

    def call(cluster: Cluster, operation: str, id: str) -> Any:
        verb = {"get": "ids", "follow": "logs"}.get(operation, operation.replace(" ", "-"))
        operation = operation.removeprefix("handle ")
        rest = {"after": "noop", "correct": "address new", "retry at": LATER, "update": LATER}.get(operation, "")
        items, outcome = exchange(cluster, f"{verb} {id} {rest}".strip())
        if outcome != "ok":
            return {"NO_SUCH_JOB": "missing", "CONFLICT": "conflict", "failed": None}.get(outcome.split()[1], outcome)
        match operation:
            case "get":
                return {"id": items[0], "latestID": items[1]}
            case "tries" | "follow":
                return items
            case "wait":
                return items[0].split()[0]
            case "result" | "after" | "status" | "progress":
                return items[0] if items else None
        return "ok"

    call.__name__ = name
    return call


def offers(interface: Interface, operation: str, state: str) -> bool:
    if isinstance(interface, View):
        return interface.offers(operation, state)
    if interface is top:
        # No list has deleted jobs, so they cannot be selected.
        return operation in ("cancel", "delete", "retry") and state != "deleted"
    # The command line changes a waiting job with `retry`, and has no form that is only for waiting jobs.
    return operation != "update" or interface is not command_line
