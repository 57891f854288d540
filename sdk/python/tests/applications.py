"""Tests of applications, which `[tool.stint]` declares."""

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

from cluster import IDS, Cluster, equal, raises

import stint
from stint import Client, errors

HEADER = """
import os, sys, pydantic, stint
if sys.argv[1:2] == ["run"]:
    with open("../imports", "a") as file:
        file.write("x")
"""


class Project:
    """An application on one worker, with its releases behind the symlink `current`."""

    def __init__(self, cluster: Cluster, name: str, keys: str = "") -> None:
        self.directory = cluster.work / name
        self._table = f'[tool.stint]\nname = "{name}"\nmodules = ["jobs"]\nwhere = "name == {IDS[0]}"\n{keys}'

    def build(self, release: str, *functions: str, top: str = "") -> Path:
        (path := self.directory / release).mkdir(parents=True)
        (path / "pyproject.toml").write_text(self._table)
        (path / "jobs.py").write_text("\n@stint.job\ndef ".join([HEADER + top, *functions]))
        # The package is not installed for the workers' interpreter.
        (path / "stint").symlink_to(os.path.dirname(stint.__file__))
        return path

    def install(self, release: Path) -> Path:
        (self.directory / "next").symlink_to(release)
        (self.directory / "next").rename(self.directory / "current")
        return release

    def deploy(self, release: Path) -> str:
        command = [sys.executable, "-m", "stint", "deploy", f"--directory={self.directory}/current"]
        done = subprocess.run(command, cwd=release, capture_output=True, text=True)
        assert done.returncode == 0 and "is loading" not in done.stderr, done.stderr
        return done.stderr


def until(condition: Callable[[], object]) -> None:
    while not condition():
        time.sleep(0.1)


def waiting(client: Client, reason: str, action: str, **parameters: str) -> str:
    id = client.submit(action, parameters).id
    until(lambda: reason in str(job := client.job(id)) or stint.is_over(job))
    equal(client.job(id).status, "waiting")
    return id


def call(client: Client, action: str, **parameters: str) -> object:
    return json.loads(client.result(client.submit(action, parameters).id))


def functions_share_one_process_and_submit_each_other(cluster: Cluster, client: Client) -> None:
    project = Project(cluster, "bakery", "retries = 2")
    release = project.build(
        "1",
        "knead() -> int: calls.append(1); return len(calls)",
        "bake() -> int: return knead()",
        "look() -> list: return [os.environ['PASSED_ON'], os.get_exec_path()[0], os.environ['STINT_RETRIES_LEFT']]",
        "sell() -> str: return bake.submit().id",
        top="calls = []\n@stint.job(retries=0)\ndef stray() -> None: stint.Client().submit('noop')",
    )
    project.deploy(project.install(release))
    equal([call(client, name) for name in ("knead", "bake", "knead")], [1, 2, 3])
    equal(call(client, "look"), ["live", os.path.dirname(sys.executable), "2"])
    equal(client.wait(str(call(client, "sell"))).status, "done")
    raises(errors.JobFailed, "may not submit", call, client, "stray")
    equal((project.directory / "imports").read_text(), "x")
    eager = "import jobs, stint.testing\nwith stint.testing.eager(): jobs.sell.submit().result()"
    subprocess.run([sys.executable, "-W", "error:sell submits", "-c", eager], cwd=release, check=True)


def an_application_refuses_changed_arguments(cluster: Cluster, client: Client) -> None:
    functions = ["log(data: dict) -> None: ...", "load(path: Path | str) -> str: return type(path).__name__"]
    top = "from pathlib import Path\nclass M(pydantic.BaseModel): ...\n"
    top += "@stint.job(exact_arguments=False)\ndef note(data: dict) -> None: ..."
    project = Project(cluster, "ledger")
    project.deploy(release := project.install(project.build("1", *functions, top=top)))

    def submit(code: str) -> str:
        # The caller is not in the project's directory.
        command = [sys.executable, "-W", "error::UserWarning", "-c", f"from jobs import *; print({code})"]
        environment = os.environ | {"PYTHONPATH": str(release)}
        done = subprocess.run(command, cwd=cluster.work, env=environment, capture_output=True, text=True)
        return done.stdout + done.stderr

    output = submit("load.submit_and_wait('a'), note.submit_and_wait({1: M()})); print(log.submit({1: M()})")
    assert output.startswith("str None\n") and "TypeError: log(): the argument 'data'" in output, output
    with (release / "pyproject.toml").open("a") as file:
        file.write("exact_arguments = false")
    project.deploy(release)
    equal(submit("log.submit_and_wait({1: M()})"), "None\n")
    client.apply('set = "ledger"', prune=True)


def jobs_wait_for_code_that_can_run_them(cluster: Cluster, client: Client) -> None:
    project = Project(cluster, "archive")
    model, shred = "class Order(pydantic.BaseModel): id: int", "shred(order: Order) -> bool: return order.keep"
    old = project.build("1", "erase() -> bool: return False", shred, top=model)
    functions = ["erase(dry_run: bool = False) -> bool: return dry_run", "scan() -> bool: return True", shred]
    new = project.build("2", *functions, top=f"{model}; keep: bool = False")
    project.install(old)
    project.deploy(new)
    ids = [
        waiting(client, "waits for the deployed code, archive@", "erase", dry_run="true"),
        waiting(client, "has no such action", "scan"),
        waiting(client, "order.keep", "shred", order='{"id": 1, "keep": true}'),
    ]
    equal(call(client, "erase"), False)
    equal(call(client, "erase", stint_version="1"), False)
    project.install(project.build("3", top="raise KeyError('PAYMENTS')"))
    until(lambda: "KeyError" in str(client.job(ids[0])))
    project.install(new)
    equal([(client.result(id), len(client.job(id).attempts)) for id in ids], [(b"true", 1)] * 3)


def a_job_whose_value_does_not_fit_waits_for_its_correction(cluster: Cluster, client: Client) -> None:
    project, model = Project(cluster, "till"), "class Refund(pydantic.BaseModel): {}: int | None = None"
    old = project.build("1", "refund(request: Refund, to = '') -> str: return ''", top=model.format("cents"))
    new = project.build(
        "2", "refund(request: Refund, to: str = '') -> str: return f'{request.amount} {to}'", top=model.format("amount")
    )
    project.deploy(project.install(old))
    client.call(stint.rpc.Queues.PauseQueue, stint.v0.PauseQueueRequest(action="refund"))
    submit = "from jobs import *; print(refund.submit(Refund(cents=500), 'a@example.org').id)"
    id = subprocess.check_output([sys.executable, "-c", submit], cwd=old, text=True).strip()
    assert "lacks; it will wait for code that fits for an hour" in project.deploy(project.install(new))
    client.call(stint.rpc.Queues.ResumeQueue, stint.v0.ResumeQueueRequest(action="refund"))
    until(lambda: "waiting for code that fits" in str(list(client.logs(id))) and client.job(id).status == "waiting")
    raises(errors.InvalidParameters, "no parameter", client.retry, id, without=["cents"])
    subprocess.run([cluster.program, "job", "retry", id, "-p", 'request={"amount": 5}'], check=True)
    equal(client.result(id), b'"5 a@example.org"')
    failed = client.wait(client.submit("refund", {"request": "nonsense"}).id)
    equal(client.result(client.retry(failed.id, parameters={"request": '{"amount": 6}'}).id), b'"6 "')
    client.apply('set = "till"', prune=True)


SCHEDULES = """
from datetime import date
@stint.job(schedules=[{"name": "declared", "schedule": "0 0 29 2 *", "parameters": {"amount": 5, "day": date.max}}])
def pay(amount: int, day: object = None) -> str: return repr([amount, day])
"""
CORRECTIONS = """
from jobs import *
client = stint.Client()
pay.options(retries=2).schedule({"amount": 6, "day": date.min}, name="own", schedule="0 0 29 2 *")
ids = [client.run_cron("pay", name).id for name in ("declared", "own")]
ids.append(client.run_cron("pay", "own", parameters=pay.encode(7, (1,))).id)
ids.append(client.retry(client.wait(client.submit("pay", {"amount": "x"}).id).id, parameters=pay.encode(8, {1})).id)
print(*stint.gather(map(pay.handle, ids)), client.cron("pay", "own").retries)
"""


def schedules_and_corrections_keep_their_types(cluster: Cluster, client: Client) -> None:
    project = Project(cluster, "payroll")
    project.deploy(old := project.install(project.build("1", top=SCHEDULES)))
    expected = "[5, datetime.date(9999, 12, 31)] [6, datetime.date(1, 1, 1)] [7, (1,)] [8, {1}] 2\n"
    equal(subprocess.check_output([sys.executable, "-c", CORRECTIONS], cwd=old, text=True), expected)
    equal(project.deploy(old), "")
    (warning,) = project.deploy(project.build("2", top=SCHEDULES.replace("amount: int", "amount: str"))).splitlines()
    assert "does not fit the schedule 'own'" in warning and "'amount' must be str" in warning, warning
    client.delete_cron("pay", "own")
    client.apply('set = "payroll"', prune=True)


def values_of_one_mebibyte_arrive(cluster: Cluster, client: Client) -> None:
    project = Project(cluster, "scans")
    echo = "echo(text: str = 'none') -> str: os.system('true') and sys.exit(1); return text"
    project.deploy(release := project.install(project.build("1", echo)))
    # The first job starts a process, and the others reuse it.
    code = "import jobs, stint.testing\ndef check(*texts): assert [jobs.echo.submit_and_wait(*it) for it in texts] == "
    code += "[(*it, 'none')[0] for it in texts]\nlarge = ['x' * (2**20 - 2)]\ncheck(large, [], ['a'], large)\n"
    subprocess.run([sys.executable, "-c", f"{code}with stint.testing.eager(): check(large)"], cwd=release, check=True)
    assert not any(job.HasField("result_reference") for job in client.jobs(action="echo"))
    client.apply('set = "scans"', prune=True)


def a_job_waits_to_submit_a_function_until_it_is_deployed(cluster: Cluster, client: Client) -> None:
    # A worker gets a stored secret only with a job, which therefore loads the code.
    subprocess.run([cluster.program, "secret", "set", "stamp"], input=b"a-long-value", check=True, capture_output=True)
    project = Project(cluster, "post", 'environment.STAMP = "{secret:stamp}"')
    functions = ["pack(size: int = 0) -> str: return ship.submit().id", "ship() -> None: ..."]
    new = project.install(project.build("2", *functions, top="assert 'run' not in sys.argv or os.environ['STAMP']"))
    project.deploy(project.build("1", "pack() -> None: ..."))
    client.cancel(waiting(client, "has no parameter", "pack", color="red"))
    id = client.submit("pack", {"size": "2"}).id
    until(lambda: "waiting for `deploy`" in str(list(client.logs(id))))
    project.deploy(new)
    equal(client.wait(json.loads(client.result(id))).status, "done")


def watch_deploys_a_saved_file(cluster: Cluster, client: Client) -> None:
    path = Project(cluster, "draft", "preload = false").build("1", "sketch() -> int: return 1")
    command = [sys.executable, "-m", "stint", "deploy", "--watch"]
    with subprocess.Popen(command, cwd=path, stdout=subprocess.PIPE, text=True) as watch:
        try:
            assert watch.stdout
            deployments = (line for line in watch.stdout if line.startswith("watching"))
            next(deployments)
            equal(call(client, "sketch"), 1)
            (path / "saved").write_text((path / "jobs.py").read_text().replace("return 1", "return 2"))
            (path / "saved").rename(path / "jobs.py")
            next(deployments)
            equal(call(client, "sketch"), 2)
        finally:
            watch.send_signal(signal.SIGTERM)
    # Each later restart of the worker would load these applications.
    for name in ("bakery", "archive", "post", "draft"):
        client.apply(f'set = "{name}"', prune=True)


TESTS = [
    functions_share_one_process_and_submit_each_other,
    an_application_refuses_changed_arguments,
    jobs_wait_for_code_that_can_run_them,
    a_job_whose_value_does_not_fit_waits_for_its_correction,
    schedules_and_corrections_keep_their_types,
    values_of_one_mebibyte_arrive,
    a_job_waits_to_submit_a_function_until_it_is_deployed,
    watch_deploys_a_saved_file,
]
