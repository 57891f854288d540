"""Tests of `python -m stint deploy`."""

import os
import subprocess
import sys
from pathlib import Path

from basics import LATER
from cluster import IDS, Cluster, equal, raises
from functions import declare

import stint
from stint import Client, errors

MODULE = """
import stint
@stint.job(reuse=100, where="name == {worker}")
def price({arguments}) -> int:
    from store import rates
    return rates.RATE
"""


def project(directory: Path, arguments: str, more: str = "") -> None:
    (directory / "store").mkdir(parents=True, exist_ok=True)
    (directory / "store/jobs.py").write_text(MODULE.format(worker=IDS[0], arguments=arguments) + more)
    # The package is not installed for the workers' interpreter.
    if not (directory / "stint").exists():
        (directory / "stint").symlink_to(os.path.dirname(stint.__file__))


def deploy(directory: Path, *options: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-B", "-m", "stint", "deploy", "store.jobs", *options]
    return subprocess.run(command, cwd=directory, capture_output=True, text=True)


def deploying_changed_code_retires_warm_processes(cluster: Cluster, client: Client) -> None:
    project(directory := cluster.work / "revisions", "")
    for rate in ["1", "22"]:
        # The function imports this module only when it runs.
        (directory / "store/rates.py").write_text(f"RATE = {rate}")
        equal(deploy(directory, "--dry-run").returncode, 2)
        assert "deployed" in deploy(directory).stdout
        equal(client.result(client.submit("price").id).decode(), rate)
    again = deploy(directory)
    equal((again.returncode, again.stdout, again.stderr), (0, "set store.jobs: nothing to change\n", ""))
    refused = deploy(directory, "--set=other")
    assert refused.returncode == 1 and refused.stderr.startswith("error: action ") and "store.jobs" in refused.stderr


def a_failure_without_a_traceback_points_to_the_output(cluster: Cluster, client: Client) -> None:
    id = client.submit("fail").id
    raises(errors.JobFailed, f"code 1; see `stint job logs {id}`", client.result, id)


def deploying_warns_about_queued_jobs_that_break(cluster: Cluster, client: Client) -> None:
    directory = cluster.work / "signatures"
    project(directory, "item: str", "@stint.job\ndef discount() -> None: ...")
    deploy(directory)
    ids = client.submit_all("price", [{"item": "7"}, {"item": "tea"}, {"item": "jam"}], scheduled_at=LATER)
    ids.append(client.submit("discount", scheduled_at=LATER).id)
    for arguments, expected in [
        ("item: int", "and 1 more: price(): the argument 'item' must be int"),
        ("item: str, shop: str", "and 2 more: price() now requires the argument 'shop'"),
        ("", "and 2 more: price() no longer has the argument 'item'; it will fail"),
    ]:
        project(directory, arguments)
        removed, *reread, changed = deploy(directory, "--dry-run").stderr.splitlines()
        equal([ids[0] in line and "read as int" in line for line in reread], [True] * (arguments == "item: int"))
        assert f"{ids[3]}: its function no longer exists" in removed and expected in changed, (removed, changed)
    client.cancel(ids.pop())
    project(directory, "item: str, shop: str = ''")
    assert "action discount; remove with --prune" in deploy(directory).stdout
    equal(deploy(directory, "--prune").stderr, "")
    assert "discount" not in client.export(set="store.jobs")
    for id in ids:
        client.cancel(id)


def old_code_refuses_a_new_argument(cluster: Cluster, client: Client) -> None:
    worker, build = cluster.work / "outdated", cluster.work / "build"
    purge = f"@stint.job(reuse=9, preload=True, where='name == {IDS[0]}')\ndef purge"
    new = f"{purge}(dry_run=False): return dry_run"
    project(worker, "", f"{purge}(): return False")
    project(build, "", new)
    equal(deploy(build, f"--directory={worker}").stderr, "")
    equal(client.result(client.submit("purge").id), b"false")
    raises(errors.JobFailed, "no argument 'dry_run'", client.result, client.submit("purge", {"dry_run": "true"}).id)
    project(worker, "", new)
    equal(client.result(client.submit("purge", {"dry_run": "true"}).id), b"true")


def newer_code_refuses_an_argument_that_it_has_removed(cluster: Cluster, client: Client) -> None:
    directory = cluster.work / "removal"
    project(directory, "", "@stint.job\ndef greet(legacy: bool = False) -> int: return 1")
    deploy(directory)
    equal(deploy(directory, "--dry-run").returncode, 0)
    project(directory, "", "@stint.job\ndef greet() -> int: return 2")
    raises(errors.JobFailed, "no argument 'legacy'", client.result, client.submit("greet", {"legacy": "true"}).id)


def deploying_names_a_function_that_it_leaves_out(cluster: Cluster, client: Client) -> None:
    project(directory := cluster.work / "unlisted", "", "from . import mail")
    (directory / "store/mail.py").write_text("import stint\n@stint.job\ndef remind() -> None: ...")
    assert "remind is not deployed: add store.mail to" in deploy(directory, "--dry-run").stderr


def a_switched_symlink_retires_warm_processes(cluster: Cluster, client: Client) -> None:
    link = cluster.work / "current"
    for rate in ["1", "2"]:
        project(directory := cluster.work / f"release-{rate}", "")
        (directory / "store/rates.py").write_text(f"RATE = {rate}")
        link.unlink(missing_ok=True)
        link.symlink_to(directory)
        if rate == "1":
            deploy(directory, f"--directory={link}")
        equal(client.result(client.submit("price").id).decode(), rate)


def a_parameter_added_by_hand_is_not_an_argument(cluster: Cluster, client: Client) -> None:
    project(directory := cluster.work / "edited", "", "@stint.job\ndef double(n: int) -> int: return 2 * n")
    client.apply(declare("store.jobs", directory).stdout + '[actions.double.parameters.tenant]\ndefault = "acme"\n')
    equal(client.result(client.submit("double", {"n": "2"}).id), b"4")


TESTS = [
    deploying_changed_code_retires_warm_processes,
    a_failure_without_a_traceback_points_to_the_output,
    deploying_warns_about_queued_jobs_that_break,
    old_code_refuses_a_new_argument,
    newer_code_refuses_an_argument_that_it_has_removed,
    deploying_names_a_function_that_it_leaves_out,
    a_switched_symlink_retires_warm_processes,
    a_parameter_added_by_hand_is_not_an_argument,
]
