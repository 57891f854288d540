#!/usr/bin/env python3
"""Compares the requests of a small team before and after another team fills the cluster.

    tests/benchmarks/teams.py STINT

Needs an idle machine.
"""

import argparse
import json
import os
import statistics
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPConnection, HTTPResponse

from harness import TIMEOUT_SECONDS, Cluster, Daemon, Figures, format_figure, run, timed, wait_until

REQUESTS = 30
# The sizes of the large team.
BATCHES, BATCH_JOBS = 10, 10_000
RUNNING_JOBS = 200
CHECKS = 20_000
SCHEDULES = 2_000
WORKERS = 1_000
READS = [
    "/jobs",
    "/jobs?status=waiting",
    "/runs",
    "/queues",
    "/workers",
    "/crons?all=true",
    "/actions",
    "/checks",
    "/notifiers",
    "/statistics",
    "/overview",
    "/timeline",
    "/attention",
    "/declarations",
]
TEAMS = f"""
set = "teams"
teams.small.workers = "pool == small"
teams.large = {{ workers = "pool == large", max_running = {RUNNING_JOBS} }}
"""
SMALL_SET = 'set = "small"\nteam = "small"\nactions.hello.shell = "true"'
LARGE_SET = 'set = "large"\nteam = "large"\nactions.slow.shell = "exec sleep 3600"\n'


class SmallTeam:
    """A team with one worker and one action."""

    def __init__(self, cluster: Cluster) -> None:
        cluster.apply(SMALL_SET)
        cluster.add_remote_worker(labels=["pool=small"])
        created = cluster.cli("--output=json", "token", "create", "--user=ann", "--team=small", "--role=admin")
        token = json.loads(created)["secret"]
        self._address = cluster.leader().address
        self._headers = {"authorization": f"Bearer {token}"}
        self._submit = cluster.command("job", "submit", "hello", "--wait", token=token)

    def time_jobs(self) -> Figures:
        return {"stint job submit --wait": median_ms(partial(run, self._submit))}

    def time_reads(self, watch_from: int) -> Figures:
        """Times each read, after running one job so that the watch has an event."""
        run(self._submit)
        with closing(self._connect()) as connection:
            figures = {f"GET {path}": median_ms(partial(self._read, connection, path)) for path in READS}
        figures["the first event of a watch"] = median_ms(partial(self._first_event, f"/watch?from={watch_from}"))
        return figures

    def next_index(self) -> int:
        """Returns the index from which a watch gets all later events."""
        return int(self._first_event("/watch")["next"])

    def _first_event(self, path: str) -> dict[str, str]:
        with closing(self._connect()) as connection:
            event: dict[str, str] = json.loads(self._get(connection, path).readline())
        assert "kind" in event, f"{path}: {event}"
        return event

    def _connect(self) -> HTTPConnection:
        return HTTPConnection(self._address, timeout=TIMEOUT_SECONDS)

    def _read(self, connection: HTTPConnection, path: str) -> None:
        self._get(connection, path).read()

    def _get(self, connection: HTTPConnection, path: str) -> HTTPResponse:
        connection.request("GET", f"/api/v0{path}", headers=self._headers)
        response = connection.getresponse()
        assert response.status == 200, f"{path}: {response.status} {response.read().decode()}"
        return response


def median_ms(request: Callable[[], object]) -> float:
    return statistics.median(timed(request) for _ in range(REQUESTS)) * 1000


def fill_large_team(cluster: Cluster) -> None:
    checks = "".join(f'checks.check-{number}.expect_every = "25h"\n' for number in range(CHECKS))
    actions = "".join(
        f'actions.yearly-{number} = {{ shell = "true", schedules = [{{ schedule = "0 0 1 7 *" }}] }}\n'
        for number in range(SCHEDULES)
    )
    cluster.apply(LARGE_SET + checks + actions)
    cluster.add_remote_worker(labels=["pool=large"])
    for _ in range(BATCHES):
        cluster.call("/jobs/batch", {"jobs": [{"action": "slow"}] * BATCH_JOBS})
    running = f"/jobs?status=running&limit={RUNNING_JOBS}"
    wait_until("the large team's jobs", lambda: len(cluster.call(running)["jobs"]) == RUNNING_JOBS, pause=0.5)


@contextmanager
def idle_workers(cluster: Cluster) -> Iterator[None]:
    """Keeps many workers connected, in the idle phase of their own benchmark."""
    command = cluster.command("bench", "workers", f"--count={WORKERS}", "--seconds=3600")
    bench = Daemon(command, cluster.directory / "bench")
    bench.start()
    try:
        wait_until("the idle workers", lambda: "measuring idle workers" in bench.log.read_text(), pause=0.5)
        yield
    finally:
        bench.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath)
    with Cluster(parser.parse_args().program, local_workers=False, requires_tokens=True) as cluster:
        cluster.apply(TEAMS)
        team = SmallTeam(cluster)
        # In this order, the small team has nearly the same history for both sets of reads.
        alone = team.time_jobs() | team.time_reads(team.next_index())
        watch_from = team.next_index()
        fill_large_team(cluster)
        with idle_workers(cluster):
            beside = team.time_reads(watch_from) | team.time_jobs()
    print("| request | alone, ms | beside the large team, ms | ratio |\n|---|---|---|---|")
    for name, value in beside.items():
        print(f"| {name} |", *(f"{format_figure(it)} |" for it in (alone[name], value, value / alone[name])))


if __name__ == "__main__":
    main()
