"""One company: its cluster, clock and ledger, and the calls from which routines and operations are built."""

import math
import random
import re
import shutil
import subprocess
import sys
import time
import tomllib
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from string import Template
from typing import Any, Literal

import stint
import tomli_w
from harness import HTTP, Cluster, Replica
from stint import rpc, v0

from host import DAY_SECONDS, Host
from ledger import Ledger, Piece

HERE = Path(__file__).resolve().parent
DAYS = 90
RETENTION_DAYS = 60
BATCH_JOBS_MAX = 2_000
FINDINGS_SHOWN_MAX = 60
POLL_SECONDS = 0.1
WAIT_SECONDS_MAX = 1_200
# Lease renewals write a few KiB in this time.
QUIET_SECONDS = 0.5
QUIET_BYTES_MAX = 64 << 10
# A starved process must not look like a crashed one.
REPLICA_SETTINGS = ["raft.heartbeat=300ms", "raft.election_min=1s", "raft.election_max=2s", "raft.request_timeout=30s"]
WORKER_SETTINGS = ["worker.lease_ttl=30s", "worker.drain_limit=1s"]
# These actions get `concurrency`, unless the last release runs them.
SHARED_ACTIONS = ["survey", "charge", "checkout", "import", "bystander"]

Judgement = Literal["ledger", "cost", "alarms"]


@dataclass(frozen=True)
class Plan:
    program: str
    seed: int
    jobs: int
    # The days by which the clock jumps.
    stride: int
    # The seconds without progress after which a wait fails.
    timeout: float
    # The program that runs the ninety days, if it is not the one under test.
    release: str | None


class Company:
    def __init__(self, plan: Plan, directory: Path, day_seconds: int) -> None:
        directory.mkdir()
        self.plan = plan
        self.directory = directory
        self.random = random.Random(plan.seed)
        self.host = Host(plan.release or plan.program, directory, day_seconds)
        self.ledger = Ledger(directory / "ledger", lambda text: self.report("ledger", text))
        # Jobs run on remote workers, so that restarting a replica is no reason to repeat one.
        self.cluster = Cluster(str(self.host.program), local_workers=False, settings=REPLICA_SETTINGS)
        self.client = stint.Client(self.cluster.address, timeout=120)
        self.declarations = self._read_declarations()
        self.findings: list[Judgement] = []
        # The actions whose work cannot run, because their queue or schedule is paused.
        self.held: set[str] = set()
        # The actions whose finished jobs were deleted, each with the time.
        self.deleted: dict[str, float] = {}
        # The files in the homes of removed actions, each with the time of the removal.
        self.removed_homes: dict[str, float] = {}
        # The overdue work that has been judged, as (alarm, action), and those cases that failed.
        self.judged_alarms: set[tuple[str, str]] = set()
        self.silent_alarms: set[tuple[str, str]] = set()
        self.retention_days = 0.0
        # Retention must have removed the jobs that finished before this time.
        self.removed_before = -math.inf
        self._last_tick = 0

    def open(self, stack: ExitStack) -> None:
        stack.enter_context(self.cluster)
        stack.enter_context(self.client)
        # The archive's worker has the jobs that run for days, which no stop can wait for.
        self.cluster.add_remote_worker(WORKER_SETTINGS, labels=["role=archive"])
        self.cluster.add_remote_worker(
            [*WORKER_SETTINGS, f"worker.results_dir={self.directory}/results"], labels=["role=shop"]
        )
        self.apply()
        self.retain(RETENTION_DAYS)

    @contextmanager
    def spare_replica(self, number: int) -> Iterator[Replica]:
        replica = Replica(self.cluster.program, number, self.cluster.directory, REPLICA_SETTINGS)
        try:
            yield replica
        finally:
            replica.stop()
            # A repair leaves a copy of the data directory beside it.
            for directory in replica.data_dir.parent.glob("data*"):
                shutil.rmtree(directory, ignore_errors=True)

    def report(self, judgement: Judgement, text: str) -> None:
        self.findings.append(judgement)
        if len(self.findings) <= FINDINGS_SHOWN_MAX:
            print(f"FAILED {judgement}: {self.directory.name}, day {self.host.today()}: {text}\n", end="", flush=True)

    def apply(self) -> None:
        self.cluster.apply(tomli_w.dumps(self.declarations))

    def retain(self, days: int) -> None:
        """Sets the age limit of history. Work is done early in the day, so no job is close to the limit."""
        self.retention_days = days - 0.5
        age = self.host.duration(self.retention_days)
        limits = [f"--job-history-max-age={age}", f"--job-history-to-keep={10 * self.plan.jobs}"]
        self.cluster.cli("settings", "set", "--job-history-compaction=true", *limits)

    def compact(self) -> None:
        """Removes all expired jobs.

        A nightly compaction may leave some to the next one: it can stop early, and a follower that has not yet
        accepted the clock's jump counts ages from the previous day.
        """

        def lagging_clocks() -> list[str]:
            statuses = (str(replica.call("/meta/cluster_status")) for replica in self.cluster.replicas)
            return [status for status in statuses if "reset-time" in status]

        def stopped_early() -> list[str]:
            output = self.cluster.cli("job", "submit", "onlinegc_joblogs", "--follow")
            return [output] if "stopping early" in output else []

        self.wait("ledger", lagging_clocks)
        self.wait("ledger", stopped_early)
        self.removed_before = self.host.time_of(self.host.today() - self.retention_days - 0.25)

    def order(self, action: str, *, due: float = 0, ready: float = 0, must_fail: bool = False) -> Piece:
        """Enters a new piece of work in the ledger. The caller submits its job."""
        due = due or self.host.now()
        return self.ledger.expect(Piece(f"{action}/{len(self.ledger.pieces)}", action, due, ready or due, must_fail))

    def submit(self, piece: Piece, **options: Any) -> None:
        """Submits a job, by default with the idempotency key that the client generates."""
        ready = math.inf if piece.must_fail else piece.ready
        piece.job = self.client.submit(piece.action, {"piece": piece.name, "ready": str(ready)}, **options).id

    def submit_keyed(self, pieces: list[Piece], client: stint.Client | None = None) -> None:
        """Submits jobs with the application's own idempotency keys, so the call can be repeated."""
        client = client or self.client
        for batch in batches(pieces):
            request = v0.SubmitJobsRequest()
            for piece in batch:
                key = f"{self.plan.seed}/{piece.name}"
                job = request.jobs.add(action=piece.action, idempotency_key=key)
                job.parameters.entries["piece"] = piece.name
                job.scheduled_at.FromMilliseconds(int(piece.due * 1000))
            for piece, submitted in zip(batch, client.call(rpc.Jobs.SubmitJobs, request).jobs, strict=True):
                piece.job = submitted.id

    def pause(self, kind: Literal["queue", "cron"], action: str) -> None:
        self.cluster.cli(kind, "pause", action)
        self.held.add(action)

    def resume(self, kind: Literal["queue", "cron"], action: str) -> None:
        self.cluster.cli(kind, "resume", action)
        self.held.remove(action)

    def fill_holes(self, action: str) -> None:
        """Runs the backfills that `stint status` suggests."""
        status = subprocess.run(self.cluster.command("status"), capture_output=True, text=True, check=False).stdout
        for command in re.findall(rf"stint (cron backfill {action} .*)", status):
            self.cluster.cli(*command.split())

    def pass_night(self, days: int = 1) -> None:
        """Moves the clock ahead under the running processes, and waits for the nightly schedules to fire."""
        day = self.host.today() + days
        self.host.move_to(day)
        self.wait_for_ticks(day)

    def wait_for_ticks(self, day: int) -> None:
        def unfired() -> list[str]:
            active = (it for it in self.client.crons() if it.action not in self.held)
            return [f"{it.action} has not fired" for it in active if it.next_run.seconds <= self.host.time_of(day)]

        self.wait("ledger", unfired)

    def settle(self) -> None:
        """Waits until all work that can end is done or reported, and until the cluster has recorded that."""

        def outstanding() -> list[Piece]:
            now = self.host.now()
            queues = (pieces for action, pieces in self.ledger.open.items() if action not in self.held)
            return [piece for pieces in queues for piece in pieces.values() if piece.ready <= now]

        def unreported() -> list[str]:
            pieces = outstanding()
            return [f"{it.name} (job {it.job}) is neither done nor reported, of {len(pieces)}" for it in pieces[:3]]

        def unfinished() -> list[str]:
            metrics = self.metrics()
            due = metrics.total("stint_jobs_due") - sum(metrics.total("stint_jobs_due", it) for it in self.held)
            running = metrics.total("stint_jobs_running")
            long = len(self.ledger.open["reindex"]) + len(self.ledger.open["bystander"])
            return [f"{due} jobs are due, and {running} run instead of {long}"] if due or running != long else []

        if not self.wait("ledger", unreported):
            for piece in outstanding():
                self.ledger.close(piece)
        self.wait("ledger", unfinished)

    def wait_for_quiet_disk(self) -> None:
        """Waits for background work, so that its cost counts for the operation that caused it."""

        def busy() -> list[str]:
            before = self.host.cost()
            time.sleep(QUIET_SECONDS)
            cost = self.host.cost().since(before)
            return [f"the idle cluster keeps using its disks: {cost}"] if cost.bytes > QUIET_BYTES_MAX else []

        self.wait("cost", busy)

    def wait(self, judgement: Judgement, problems: Callable[[], list[str]]) -> bool:
        """Waits until there are no problems. Reports them and returns false if the cluster makes no progress.

        Finished work is progress, and so is each MiB of I/O: a slow operation is judged by its cost.
        """
        started = progressed_at = time.monotonic()
        last_progress = None
        while True:
            now = time.monotonic()
            self.read_ledger()
            if not (found := problems()):
                return True
            progress = (len(self.ledger.done), self.host.cost().bytes >> 20)
            if progress != last_progress:
                last_progress = progress
                progressed_at = now
            if now - progressed_at > self.plan.timeout or now - started > WAIT_SECONDS_MAX:
                self.report(judgement, "; ".join(found))
                return False
            time.sleep(min(POLL_SECONDS + (now - started) / 20, 1))

    def read_ledger(self) -> None:
        # The clock is read after the file, so that every tick in the file is expected.
        lines = self.ledger.read_lines()
        while self._last_tick < self.host.today():
            self._last_tick += 1
            due = self.host.time_of(self._last_tick)
            self.ledger.expect(Piece(f"report/{as_datetime(due):%Y-%m-%dT%H:%M}", "report", due, due))
        for line in lines:
            self.ledger.enter(line)

    def metrics(self) -> "Metrics":
        with HTTP.open(f"http://{self.cluster.leader().address}/metrics", timeout=120) as reply:
            return Metrics(reply.read().decode())

    def _read_declarations(self) -> dict[str, Any]:
        day_seconds = self.host.day_seconds
        text = Template((HERE / "jobs.toml").read_text()).substitute(
            directory=self.directory,
            nightly="0 0 * * *" if day_seconds == DAY_SECONDS else f"*/{day_seconds // 60} * * * *",
            half_day=self.host.duration(0.5),
            snooze=self.host.duration(0.1),
            report_gap=self.host.duration(self.plan.stride + 0.5),
        )
        declarations = tomllib.loads(text)
        if self.plan.release:
            # The last release does not infer this from the schedule's use of its scheduled time.
            declarations["actions"]["report"]["schedules"][0]["missed"] = "all"
        else:
            for name in SHARED_ACTIONS:
                declarations["actions"][name].pop("prefetch", None)
                declarations["actions"][name]["concurrency"] = 8
            keys = {"concurrency_key": "{param:piece}", "rate_per_key": "100/s", "ordered": True}
            declarations["actions"]["charge"] |= keys
        for action in declarations["actions"].values():
            for table in (action, *action.get("steps", {}).values()):
                if behavior := table.pop("behavior", ""):
                    command = [str(Path(sys.executable).resolve()), "-IS", str(HERE / "job.py"), *behavior.split()]
                    table.update(command=command, working_dir=str(self.directory), reuse=1_000_000)
        return declarations


@dataclass(frozen=True)
class Metrics:
    text: str

    def total(self, name: str, action: str = "") -> int:
        """Returns the sum of a metric's series, for one action or for all."""
        series = re.findall(rf"\n{name}(\{{.*\}})? (\S+)", self.text)
        return round(sum(float(value) for labels, value in series if not action or f'action="{action}"' in labels))


def batches(pieces: list[Piece]) -> Iterator[list[Piece]]:
    return (pieces[start : start + BATCH_JOBS_MAX] for start in range(0, len(pieces), BATCH_JOBS_MAX))


def as_datetime(seconds: float) -> datetime:
    return datetime.fromtimestamp(seconds, UTC)
