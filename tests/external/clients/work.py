#!/usr/bin/env python3
"""Calls each operation with each id of a piece of work, in each state, and compares the outcome with a model.

    tests/external/clients/work.py STINT [--all] [--seed N] [--only OPERATION...] [--drivers NAME=COMMAND...]

The interfaces are HTTP, `stint top`, and the command line, which uses the Rust client and gRPC. Without --all, each
operation gets one random id and interface in each state. `--drivers` tests other clients and their handles instead,
through their drivers in tests/conformance, by default in half as many cases. For the web page, run
`tests/external/web/browser STINT --work` with the same options.

Needs python3.
"""

import argparse
import copy
import itertools
import random
import sys
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "support"))
from harness import Cluster, wait_until
from work_interfaces import (
    LATER,
    NOT_OFFERED,
    TIMEOUT_SECONDS,
    Interface,
    View,
    client,
    command_line,
    http,
    offers,
    top,
)

# The model. Every piece of work has three tries, and a state is that of the last. No outcome depends on the id.
UNFINISHED = ["waiting", "running"]
UNDONE = ["failed", "canceled", "dismissed"]
STATES = [*UNFINISHED, *UNDONE, "done", "deleted"]
STATUS = {"failed": "error", "dismissed": "error", "canceled": "cancel"}


def model(operation: str, state: str) -> tuple[object, str, int]:
    """Returns the answer, and the state and number of tries afterwards. For a wait, the test lets the work end."""
    final = "done" if state in UNFINISHED else state
    match operation.removeprefix("handle "), state:
        case "get", _:
            return ("latest", 3), state, 3
        case "tries", _:
            return [*["deleted" if state == "deleted" else "error"] * 2, STATUS.get(state, state)], state, 3
        case "status", _:
            return STATUS.get(state, state), state, 3
        case "progress", _:
            return None if state in ("waiting", "canceled", "deleted") else "report 3", state, 3
        case "wait", _:
            return STATUS.get(final, final), final, 3
        case "result", _:
            return "answer" if final == "done" else None, final, 3
        case "follow", _:
            return {"deleted": None, "canceled": "try 2"}.get(state, "try 3"), final, 3
        case "delete", _:
            return "ok", "deleted", 3
        case "cancel", _:
            return ("ok", "canceled", 3) if state in UNFINISHED else ("conflict", state, 3)
        case _, "deleted":
            return "missing", state, 3
        case "after", _:
            return "ran last", "done", 4 if state in UNDONE else 3
        case "dismiss", _ if state in UNDONE:
            return "ok", "dismissed", 3
        case "retry" | "correct", _ if state in [*UNDONE, "waiting"]:
            return "ok", "done", 4 if state in UNDONE else 3
        case "retry at", _ if state in [*UNDONE, "waiting"]:
            return "ok", "moved", 4 if state in UNDONE else 3
        case "again", _ if state not in UNFINISHED:
            return "ok", "done", 4
        case "update", "waiting":
            return "ok", "moved", 3
        case _:
            return "conflict", state, 3


# A state, an operation, the position of the id among the tries, and an interface.
Case = tuple[str, str, int, Interface]
READS = ["get", "tries", "wait", "result", "follow"]
OPERATIONS = [*READS, "delete", "cancel", "after", "dismiss", "retry", "retry at", "correct", "again", "update"]
HANDLE_OPERATIONS = ["handle status", "handle progress", "handle cancel", "handle update"]
JOBS_FILE = """
[actions.work]
retries = 2
backoff = "1h"
shell = '''
echo "::stint-progress - report $STINT_ATTEMPT"
echo "try $STINT_ATTEMPT"
[ -e "$STINT_PARAM_GATE" ] || case $STINT_ATTEMPT:$STINT_PARAM_STATE in
  2:waiting | 2:canceled | 2:deleted | 3:failed | 3:dismissed) exit 1 ;;
  [12]:*) echo '::stint-retry-after 0s' > "$STINT_RESULT"; exit 1 ;;
  3:running) for _ in $(seq 600); do [ -e "$STINT_PARAM_GATE" ] || sleep 0.1; done ;;
esac
printf answer > "$STINT_RESULT"
'''

[actions.flow.steps]
first.action = "noop"
second.action = "noop"

[actions.gated]
shell = 'test -e "$STINT_PARAM_GATE"'

[actions.hourly]
retries = 3
backoff = "1h"
shell = "false"

[actions.pipeline]
parameters.gate = {}
steps.first = { action = "gated", parameters = { gate = "{gate}" } }
steps.second = { action = "noop", after = "first" }

[actions.parent]
children = true
shell = '''
printf %s "$STINT_TOKEN" > "$STINT_PARAM_GATE.new" && mv "$STINT_PARAM_GATE.new" "$STINT_PARAM_GATE.token"
sleep 60
'''
"""


@dataclass
class Work:
    """A piece of work, which the test observes only through plain v0 reads."""

    cluster: Cluster
    first: str
    gate: Path

    @classmethod
    def create(cls, cluster: Cluster, state: str, gate: Path) -> "Work":
        job = cluster.call("/jobs", {"action": "work", "parameters": {"state": state, "gate": str(gate)}})
        work = cls(cluster, job["id"], gate)
        reached = {"canceled": "waiting", "deleted": "waiting", "dismissed": "failed"}.get(state, state)
        work.reach(reached, 3)
        last = work.tries()[-1]["id"]
        if state == "running":
            wait_until("its output", lambda: cluster.call(f"/jobs/{last}/logs"))
            wait_until("its progress", lambda: cluster.call(f"/jobs/{last}").get("progress"))
        elif state == "deleted":
            for job in reversed(work.tries()):
                cluster.call(f"/jobs/{job['id']}", method="DELETE")
        elif state != reached:
            cluster.call(f"/jobs/{last}/{'cancel' if state == 'canceled' else 'dismiss'}", method="POST")
        return work

    @classmethod
    def submit(cls, cluster: Cluster, action: str, gate: Path, **fields: object) -> "Work":
        job = cluster.call("/jobs", {"action": action, "parameters": {"gate": str(gate)}, **fields})
        return cls(cluster, job["id"], gate)

    def wait(self) -> Any:
        """Returns the status with which the work ends."""
        return http(self.cluster, "wait", self.first)

    def tries(self) -> list[Any]:
        jobs = [self.cluster.call(f"/jobs/{self.first}")]
        while retry := jobs[-1].get("retriedByID"):
            jobs.append(self.cluster.call(f"/jobs/{retry}"))
        return jobs

    def observe(self) -> tuple[str, int]:
        tries = self.tries()
        last = tries[-1]
        if last["status"] == "deleted":
            return "deleted" if all(it["status"] == "deleted" for it in tries) else "partly deleted", len(tries)
        state = {"error": "failed", "cancel": "canceled"}.get(last["status"], last["status"])
        state = "dismissed" if last.get("dismissed") else "moved" if last["scheduledAt"] == LATER else state
        return state, len(tries)

    def reach(self, state: str, tries: int) -> None:
        try:
            wait_until(state, lambda: self.observe() == (state, tries), seconds=TIMEOUT_SECONDS, pause=0.1)
        except RuntimeError:
            raise AssertionError(f"the work is {self.observe()}, expected {(state, tries)}") from None

    def release(self) -> None:
        """Lets the work succeed, by the id of its last try."""
        self.gate.touch()
        if (last := self.tries()[-1])["status"] != "running" and last["status"] != "done":
            self.cluster.call(f"/jobs/{last['id']}/retry", method="POST")


def perform(work: Work, state: str, operation: str, position: int, interface: Interface) -> object:
    """Returns the answer to an operation, in the terms of the model."""
    ids = [it["id"] for it in work.tries()]
    if operation in ("retry", "correct", "again") and state != "running":
        work.gate.touch()
    shown = interface.showing(work.cluster, ids[position]) if isinstance(interface, View) else nullcontext()
    with shown, ThreadPoolExecutor(1) as pool:
        call = pool.submit(interface, work.cluster, operation, ids[position])
        if operation in ("wait", "result", "follow") and state in UNFINISHED:
            work.release()
        answer = call.result()
    if operation == "get":
        assert answer["id"] == ids[position], "a plain read returns the try that it names"
        return "latest", ids.index(answer.get("latestID") or answer["id"]) + 1
    if operation == "correct" and answer == "ok":
        corrected = [it["parameters"].get("address") for it in work.tries()]
        assert corrected == [*[None] * (len(corrected) - 1), "new"], f"the tries have the addresses {corrected}"
    if operation == "follow":
        lines = [line for line in answer if line.startswith("try ")]
        assert lines == [f"try {number}" for number in range(position + 1, position + 1 + len(lines))], lines
        # The try that was canceled has no output.
        return "try 2" if (state, position, lines) == ("canceled", 2, []) else lines[-1] if lines else None
    if operation == "after" and answer != "missing":
        dependant = Work(work.cluster, answer, work.gate)
        work.release()
        wait_until("the dependant", lambda: dependant.observe()[0] == "done", seconds=TIMEOUT_SECONDS, pause=0.1)
        started, ended = dependant.tries()[-1]["attempts"][0], work.tries()[-1]["attempts"][0]
        return "ran last" if started["lease"] > ended["lease"] and ended["exitCode"] == 0 else "ran early"
    return answer


def check(cluster: Cluster, number: int, state: str, operation: str, position: int, interface: Interface) -> str:
    """Runs one case, and returns how it differs from the model."""
    work = Work.create(cluster, state, cluster.directory / f"gate-{number:04}")
    expected, final, tries = model(operation, state)
    try:
        answer = perform(work, state, operation, position, interface)
        is_rightly_hidden = answer == NOT_OFFERED and (final, tries) == (state, 3)
        assert answer == expected or is_rightly_hidden, f"got {answer!r}, expected {expected!r}"
        work.reach(final, tries)
    except (AssertionError, RuntimeError, OSError) as error:
        return f"{operation} by try {position + 1} of {state} work, {interface.__name__}: {error}"
    finally:
        work.gate.touch()
    return ""


def dependants_return_in_order(cluster: Cluster) -> None:
    """Retries the two predecessors of a chain one after the other. A canceled dependant stays canceled."""
    works = [Work.create(cluster, "failed", cluster.directory / f"chain-{number}") for number in range(2)]

    def after(action: str, *others: Work) -> Work:
        job = cluster.call("/jobs", {"action": action, "after": [it.first for it in others]})
        return Work(cluster, job["id"], works[0].gate)

    middle, withdrawn = after("flow", *works), after("noop", works[0])
    last = after("noop", middle)
    assert [http(cluster, "retry", it.first) for it in (middle, last)] == ["conflict"] * 2
    assert http(cluster, "cancel", withdrawn.first) == "ok"
    for work in sorted(works, key=lambda it: it.tries()[-1]["id"]):
        assert last.observe()[0] != "done"
        work.release()
        work.reach("done", 4)
    wait_until("the chain", lambda: last.observe()[0] == "done", seconds=TIMEOUT_SECONDS, pause=0.1)
    assert [it["status"] for it in middle.tries() + last.tries()].count("done") == 2
    assert withdrawn.observe() == ("dismissed", 1)


def a_unique_key_starts_a_delayed_workflow(cluster: Cluster) -> None:
    first = cluster.call("/jobs", {"action": "flow", "uniqueKey": "a", "scheduledAt": LATER})["id"]
    job = cluster.call(f"/jobs?wait={TIMEOUT_SECONDS}s", {"action": "flow", "uniqueKey": "a"})
    assert (job["id"], job["status"]) == (first, "done"), job


def dependants_return_with_the_retry(cluster: Cluster) -> None:
    """They keep their time through a correction, and leave their work to a job that has taken their unique key."""
    gate = cluster.directory / "return"
    charge = Work.submit(cluster, "gated", gate)
    ship, late, unique = (
        Work.submit(cluster, "gated", gate, after=[charge.first], **fields)
        for fields in ({}, {"scheduledAt": LATER}, {"uniqueKey": "order"})
    )
    assert [it.wait() for it in (ship, late, unique)] == ["cancel"] * 3
    Work.submit(cluster, "gated", gate, uniqueKey="order", scheduledAt=LATER)
    assert http(cluster, "dismiss", charge.first) == "ok"
    charge.release()
    assert ship.wait() == "done"
    unique.reach("dismissed", 1)
    cluster.call(f"/jobs/{late.first}/retry", {"parameters": {"address": "new"}})
    assert late.observe() == ("moved", 2)


def the_first_id_resumes_a_run(cluster: Cluster) -> None:
    """The dependant of a step that never ran returns each time."""
    run = Work.submit(cluster, "pipeline", cluster.directory / "resume")
    step = cluster.call(f"/jobs/{run.first}/steps")["steps"][1]["jobID"]
    dependant = Work.submit(cluster, "gated", run.gate, after=[step])
    assert (run.wait(), dependant.wait()) == ("error", "cancel")
    cluster.call(f"/jobs/{run.first}/resume", {})
    assert (run.wait(), dependant.wait()) == ("error", "cancel")
    run.gate.touch()
    cluster.call(f"/jobs/{run.first}/resume", {})
    assert (run.wait(), dependant.wait(), len(run.tries())) == ("done", "done", 3)


def a_keyed_retry_moves_one_try(cluster: Cluster) -> None:
    work = Work.submit(cluster, "hourly", cluster.directory / "keyed")
    work.reach("waiting", 2)
    for _ in range(2):
        assert cluster.call(f"/jobs/{work.first}/retry", {}, key="once")["id"] == work.tries()[1]["id"]
        work.reach("waiting", 3)


def simultaneous_corrections_all_apply(cluster: Cluster) -> None:
    work = Work.submit(cluster, "gated", cluster.directory / "corrected", scheduledAt=LATER)
    names = list("abcdefgh")
    with ThreadPoolExecutor(len(names)) as pool:
        list(pool.map(lambda name: cluster.call(f"/jobs/{work.first}/retry", {"parameters": {name: "1"}}), names))
    assert set(work.tries()[0]["parameters"]) == {*names, "gate"}


def a_parent_controls_its_returned_child(cluster: Cluster) -> None:
    gate = cluster.directory / "family"
    parent, stranger = Work.submit(cluster, "parent", gate), Work.submit(cluster, "gated", gate, scheduledAt=LATER)
    wait_until("its token", gate.with_suffix(".token").exists)
    as_parent = copy.copy(cluster)
    as_parent.replicas = [copy.copy(cluster.replicas[0])]
    as_parent.replicas[0].token = gate.with_suffix(".token").read_text()
    charge = Work(cluster, Work.submit(as_parent, "gated", gate).first, gate)
    ship = Work(cluster, Work.submit(as_parent, "gated", gate, after=[charge.first]).first, gate)
    assert ship.wait() == "cancel"
    assert http(cluster, "retry at", charge.first) == "ok"
    assert [http(as_parent, "update", it.first) for it in (ship, stranger, parent)] == ["ok", 403, 403]
    assert [http(as_parent, operation, ship.first) for operation in ("retry", "again")] == [403, 403]
    assert ship.observe() == ("moved", 2)
    assert http(cluster, "cancel", parent.first) == "ok"
    assert ship.wait() == "cancel"


def retention_keeps_the_ids_of_open_work(cluster: Cluster) -> None:
    """The second pass finds out that work which the first has kept has ended."""
    works = [Work.create(cluster, state, cluster.directory / state) for state in ("waiting", "failed", "done")]
    cluster.call("/meta/settings", {"jobHistoryCompactionEnabled": True, "jobHistoryMaxAge": "1ms"})
    cluster.cli("job", "submit", "onlinegc_joblogs", "--wait")
    assert [http(cluster, "cancel", it.first) for it in works] == ["ok", "conflict", "missing"]
    assert http(cluster, "dismiss", works[1].first) == "ok"
    cluster.cli("job", "submit", "onlinegc_joblogs", "--wait")
    assert [http(cluster, "cancel", it.first) for it in works] == ["conflict", "missing", "missing"]


def cases_of(interfaces: Sequence[Interface], operations: list[str], chance: random.Random | None) -> list[Case]:
    """Returns all cases or, with `chance`, one for each operation in each state."""
    cases: list[Case] = []
    for state, operation in itertools.product(STATES, operations):
        ways = list(itertools.product(range(3), (it for it in interfaces if offers(it, operation, state))))
        cases += [(state, operation, *way) for way in ([chance.choice(ways)] if chance and ways else ways)]
    return cases


@contextmanager
def started(program: str) -> Iterator[Cluster]:
    with Cluster(str(Path(program).resolve()), size=1, settings=["worker.require_isolation=false"]) as cluster:
        cluster.apply(JOBS_FILE)
        yield cluster


def differences(cluster: Cluster, cases: list[Case], threads: int = 8) -> list[str]:
    with ThreadPoolExecutor(threads) as pool:
        outcomes = pool.map(lambda numbered: check(cluster, numbered[0], *numbered[1]), enumerate(cases))
        return [outcome for outcome in outcomes if outcome]


def main(views: Sequence[Interface] = (), threads: int = 8) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--only", nargs="+", choices=[*OPERATIONS, *HANDLE_OPERATIONS, "status"])
    parser.add_argument("--drivers", nargs="+", default=[])
    options = parser.parse_args()
    chance = random.Random(options.seed)
    drivers = ExitStack()
    interfaces = views or [client(driver, drivers) for driver in options.drivers] or [http, command_line, top]
    operations = options.only or [*OPERATIONS, *(HANDLE_OPERATIONS if options.drivers else ["status"] if views else [])]
    cases = cases_of(interfaces, operations, None if options.all else chance)
    if options.drivers and not options.all:
        cases = chance.sample(cases, len(cases) // 2)
    with started(options.program) as cluster:
        with drivers:
            failures = differences(cluster, cases, threads)
        print(*failures, f"seed {options.seed}: {len(failures)} of {len(cases)} cases differ from the model", sep="\n")
        if failures:
            sys.exit(1)
        if views or options.drivers or options.only:
            return
        dependants_return_in_order(cluster)
        a_unique_key_starts_a_delayed_workflow(cluster)
        dependants_return_with_the_retry(cluster)
        the_first_id_resumes_a_run(cluster)
        a_keyed_retry_moves_one_try(cluster)
        simultaneous_corrections_all_apply(cluster)
        a_parent_controls_its_returned_child(cluster)
        retention_keeps_the_ids_of_open_work(cluster)


if __name__ == "__main__":
    main()
