"""Builds a cluster that has run a small shop's jobs for a month.

The replicas run under libfaketime, and their clock jumps from each event to the next: a tick, or the end of a job.
Leases use the monotonic clock, so they survive the jumps. A jump takes effect within two seconds.
"""

import datetime
import glob
import heapq
import pathlib
import random
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from cluster import until
from harness import ENVIRONMENT, Cluster

MINUTE, HOUR, DAY = 60, 3600, 86400
HOSTS = ["web1", "web2", "db1"]

# Each job runs the script that the test writes to its pipe when the job is to end.
SHELL = """shell = 'mkfifo "PIPES/$STINT_JOB_ID" && exec sh "PIPES/$STINT_JOB_ID"'"""
MONTHLY = f"""
set = "shop"
[actions.export-orders]
description = "Copies new orders to the warehouse."
{SHELL}
where = "role == web"
schedules = [{{ schedule = "0 2,14 * * *" }}]
[actions.backup]
description = "Dumps the shop's database."
{SHELL}
where = "host == db1"
schedules = [{{ name = "nightly", schedule = "0 2 * * *" }}]
[actions.renew-certificates]
description = "Renews certificates that expire within a month."
shell = "sleep 0.$(shuf -i 2-6 -n 1)"
schedules = [{{ schedule = "0 14 * * *" }}]
"""
DAILY = f"""
set = "office"
[actions.sync-crm]
description = "Pushes changed customers to the CRM."
{SHELL}
schedules = [{{ schedule = "0 * * * *" }}]
[actions.transcode]
description = "Encodes a product video."
{SHELL}
where = "role == web"
[actions.reindex]
description = "Rebuilds the search index."
{SHELL}
where = "host == db1"
"""


def seconds(text: str) -> float:
    return datetime.datetime.fromisoformat(text).timestamp()


class Shop:
    """Three open replicas with one clock, which starts `days` ago."""

    def __init__(self, stint: str, work: pathlib.Path, days: int) -> None:
        self.work = work
        self.random = random.Random(1)
        self.offset = -days * DAY
        # The time, job and script of each pending end.
        self.ends: list[tuple[float, str, str]] = []
        (work / "pipes").mkdir(parents=True)
        self.write_clock()
        environment = ENVIRONMENT | {
            "LD_PRELOAD": glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")[0],
            "FAKETIME_TIMESTAMP_FILE": str(self.work / "clock"),
            "FAKETIME_NO_CACHE": "1",
            "FAKETIME_DONT_FAKE_MONOTONIC": "1",
            "FAKETIME_FORCE_MONOTONIC_FIX": "0",
        }
        self.cluster = Cluster(stint, settings=["worker.lease_ttl=60s"], environment=environment)
        for replica, host in zip(self.cluster.replicas, HOSTS, strict=True):
            replica.set("worker.labels.host", host)
            replica.set("worker.labels.role", host[:-1])
        self.replica = self.cluster.replicas[0]

    @property
    def url(self) -> str:
        return str(self.replica.url)

    @contextmanager
    def running(self) -> Iterator[None]:
        with self.cluster:
            try:
                yield
            finally:
                for job in self.call("GET", "/jobs?running=true&limit=0")["jobs"]:
                    self.call("POST", f"/jobs/{job['id']}/cancel")

    def call(self, method: str, path: str, value: object = None) -> Any:
        return self.replica.call(path, value, method=method)

    def write_clock(self) -> None:
        (self.work / "clock.new").write_text(f"{self.offset:+d}")
        (self.work / "clock.new").replace(self.work / "clock")

    def now(self) -> float:
        return time.time() + self.offset

    def jump(self, to: float) -> None:
        """Sets the clock forward, and waits until the leader uses the new time."""
        self.offset = min(0, max(self.offset, int(to - time.time())))
        self.write_clock()
        until("the new time", lambda: self.leader_time() >= to)

    def leader_time(self) -> float:
        """Sends this and later requests to the leader, whose clock stamps the log."""
        self.replica = self.cluster.leader()
        return seconds(self.call("GET", "/attention")["at"])

    def declare(self, text: str) -> None:
        self.call("POST", "/declarations", {"text": text.replace("PIPES", str(self.work / "pipes"))})

    def tell(self, job: str, script: str) -> None:
        pipe = self.work / "pipes" / job
        until(f"job {job} to start", pipe.exists)
        pipe.write_text(script)

    def plan(self, job: str, action: str) -> None:
        """Decides how a job will end. The export gets slower all month, and the CRM is down for three hours."""
        age = (time.time() - self.now()) / DAY
        minutes, megabytes, failure_rate = {
            "export-orders": (6 + 7 * max(0, 1 - age / 20) ** 1.5, 70 - age, 0.07),
            "backup": (42, 48, 0.04),
            "sync-crm": (9, 20, 1 if 0.3 < age < 0.42 else 0),
            "transcode": (self.random.uniform(50, 170), 90, 0.1),
            "reindex": (190, 120, 0),
        }[action]
        minutes *= self.random.gauss(1, 0.07)
        script = f"dd if=/dev/zero of=/dev/null bs={int(megabytes * self.random.gauss(1, 0.06))}M count=4 status=none\n"
        if self.random.random() < failure_rate:
            minutes *= self.random.uniform(0.2, 0.7)
            script += "echo 'error: connection reset by peer' >&2; exit 1\n"
        until(f"job {job} to start", (self.work / "pipes" / job).exists)
        heapq.heappush(self.ends, (self.now() + minutes * MINUTE, job, script))

    def submit(self, action: str, **parameters: str) -> str:
        return str(self.call("POST", "/jobs", {"action": action, "parameters": parameters})["id"])

    def step(self, end: float) -> bool:
        """Jumps to the next event and handles it. Returns false if there is none before `end`."""
        crons = [it for it in self.call("GET", "/crons?all=true")["crons"] if it.get("set")]
        tick = min(seconds(it["nextRun"]) for it in crons)
        if self.ends and self.ends[0][0] < min(tick - MINUTE, end):
            at, job, script = heapq.heappop(self.ends)
            self.jump(at)
            self.tell(job, script)
            self.call("GET", f"/jobs/{job}?wait=30s")
            return True
        if tick >= end:
            return False
        self.jump(tick)
        for cron in crons:
            if seconds(cron["nextRun"]) == tick:
                self.follow_tick(cron)
        return True

    def follow_tick(self, cron: dict[str, str]) -> None:
        def new_job() -> str | None:
            job = self.call("GET", f"/crons/{cron['action']}?name={cron.get('name', '')}").get("lastJobID")
            return None if job == cron.get("lastJobID") else str(job)

        job = until(f"a job of {cron['action']}", new_job)
        if cron["action"] == "renew-certificates":
            self.call("GET", f"/jobs/{job}?wait=30s")
        else:
            self.plan(job, cron["action"])

    def live(self) -> None:
        """Runs until a few minutes ago. The last day is busier, to fill the timeline."""

        def is_ready() -> bool:
            status = self.call("GET", "/meta/cluster_status")
            return bool(status["featureLevel"] == status["newestFeatureLevel"])

        until("the newest feature level", is_ready)
        self.declare(MONTHLY)
        present = time.time()
        while self.step(present - DAY):
            pass
        self.jump(present - DAY)
        self.declare(DAILY)
        for number in range(1, 9):
            action = "reindex" if number in (2, 7) else "transcode"
            self.plan(self.submit(action, **({"video": f"product-{number}.mov"} if action == "transcode" else {})), action)
            while self.step(present - DAY + number * 2.8 * HOUR):
                pass
        while self.step(time.time() - 8 * MINUTE):
            pass
        self.jump(time.time() - 8 * MINUTE)
