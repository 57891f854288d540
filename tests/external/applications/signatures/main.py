"""The test that `run` describes: `main.py PROGRAM RELEASED_PACKAGE SEED`."""

import json
import os
import random
import subprocess
import sys
import tempfile
from collections import Counter
from contextlib import closing
from pathlib import Path

import harness
import psycopg
from postgres import Postgres

import stint
from stint import rpc, v0

CHANGES = 20
# Each annotation with an expression for a value of it. A model's fields are part of the release.
TYPES = {
    "": ['"10115"', "date(2027, 1, 4)", 'Decimal("9.90")', "7"],
    ": str": ['"10115"', '"a@example.org"'],
    ": str | None": ['"null"', "None"],
    ": int": ["7"],
    ": Decimal": ['Decimal("9.90")'],
    ": date | str": ["date(2027, 1, 4)", '"2027-01-04"'],
    ": Refund": ["Refund(order=1, {field}=500)"],
}
SERVICE = """
from datetime import date
from decimal import Decimal
import fastapi, pydantic, sqlalchemy, stint
from sqlalchemy.orm import Session

engine = sqlalchemy.create_engine("postgresql+psycopg://shop@/postgres")
with engine.begin() as connection:
    connection.exec_driver_sql("create table if not exists ledger (call text, value text)")
app = fastapi.FastAPI()

class Refund(pydantic.BaseModel):
    order: int
    {field}: int | None = None

@stint.job
def record(call: str, {name}{annotation} = None) -> None:
    with engine.begin() as connection:
        connection.exec_driver_sql("insert into ledger values (%s, %s)", (call, repr({name})))

@app.post("/{{call}}")
def submit(call: str, commits: bool) -> str:
    value = {value}
    if not hasattr(record, "on_final_failure"):
        record.submit(call, value)
        return repr(value)
    with Session(engine) as session:
        record.options(session=session).submit_on_commit(call, value)
        session.commit() if commits else session.rollback()
    return repr(value)

if __name__ == "__main__":
    import sys, jobs
    from fastapi.testclient import TestClient
    print(TestClient(jobs.app).post(f"/{{sys.argv[1]}}?commits={{sys.argv[2]}}").raise_for_status().text)
"""


def write_release(directory: Path, generator: random.Random) -> Path:
    annotation, field = generator.choice(list(TYPES)), generator.choice(["cents", "amount"])
    name, value = generator.choice(["value"] * 5 + ["other"]), generator.choice(TYPES[annotation]).format(field=field)
    directory.mkdir()
    (directory / "jobs.py").write_text(SERVICE.format(name=name, annotation=annotation, field=field, value=value))
    (directory / "pyproject.toml").write_text('[tool.stint]\nname = "shop"\nmodules = ["jobs"]\n')
    return directory


def python(release: Path, *words: str, path: str = "") -> subprocess.CompletedProcess[str]:
    variables = os.environ | {"PYTHONPATH": path}
    done = subprocess.run([sys.executable, *words], cwd=release, env=variables, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done


def is_settled(job: v0.Job) -> bool:
    return stint.is_over(job) or job.wait_detail.kind == "not_due" or "install code that fits" in job.wait_reason


def exercise(client: stint.Client, work: Path, released: str, generator: random.Random) -> dict[str, tuple[str, bool]]:
    """Returns the value of each call, and whether `deploy` has warned while it was queued."""
    releases: list[Path] = []
    calls: dict[str, tuple[str, bool]] = {}
    for change in range(CHANGES + 1):
        if len(releases) > 1 and generator.randrange(4) == 0:
            releases.pop()
        else:
            releases.append(write_release(work / str(change), generator))
        (work / "next").symlink_to(release := releases[-1])
        (work / "next").rename(work / "current")
        warnings = python(release, "-m", "stint", "deploy", f"--directory={work}/current").stderr
        if f"old-{change - 1}" in calls:
            calls[f"old-{change - 1}"] = calls[f"old-{change - 1}"][0], "does not fit the queued job" in warnings
        harness.wait_until("the new code", lambda: "loading its code" not in str(list(client.jobs(status="waiting"))))
        client.call(rpc.Queues.ResumeQueue, v0.ResumeQueueRequest(action="record"))
        harness.wait_until("the queue to settle", lambda: all(map(is_settled, client.jobs(action="record"))))
        client.call(rpc.Queues.PauseQueue, v0.PauseQueueRequest(action="record"))
        if change < CHANGES:
            python(release, "jobs.py", "undone", "false")
            calls[f"new-{change}"] = json.loads(python(release, "jobs.py", f"new-{change}", "true").stdout), False
            # 0.3.0 has documented that it sends plain JSON without an annotation.
            if "date(" not in (text := (release / "jobs.py").read_text()) and 'Decimal("' not in text:
                sent = python(release, "jobs.py", f"old-{change}", "true", path=released).stdout
                calls[f"old-{change}"] = json.loads(sent), False
    return calls


def main(program: str, released: str, seed: str) -> None:
    print("seed", seed, flush=True)
    with tempfile.TemporaryDirectory() as work, closing(Postgres()) as server:
        harness.ENVIRONMENT["PGHOST"] = os.environ["PGHOST"] = server.directory
        with harness.Cluster(program, settings=['worker.pass_environment=["PG*"]']) as cluster:
            os.environ["STINT_ADDRESS"] = cluster.address
            with stint.Client() as client, psycopg.connect(dbname="postgres", user="shop") as database:
                calls = exercise(client, Path(work), released, random.Random(seed))
                jobs = {job.parameters.entries["call"]: job for job in client.jobs(action="record")}
                ledger = database.execute("select call, value from ledger").fetchall()
    assert jobs.keys() == calls.keys(), jobs.keys() ^ calls.keys()
    outcomes = Counter[str]()
    for call, (sent, has_warned) in calls.items():
        received = [value for each, value in ledger if each == call]
        assert len(received) == (jobs[call].status == "done"), (call, received, jobs[call])
        assert received in ([], [sent]) or has_warned, (call, sent, received)
        outcomes["done" if received == [sent] else "reported by deploy" if received else jobs[call].status] += 1
    assert outcomes["done"] > 0, outcomes
    print(dict(outcomes))


main(*sys.argv[1:])
