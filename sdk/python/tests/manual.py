"""Runs the example programs in docs/ unchanged."""

import os
import re
import runpy
import subprocess
import sys
from datetime import UTC, datetime, timedelta

from cluster import IDS, ROOT, Cluster, equal
from functions import declare
from tenants import follow_tenants_guide

import stint
from stint import Client


def blocks(page: str, language: str) -> list[str]:
    text = (ROOT / "docs/guides" / page).read_text()
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def documented_examples_run(cluster: Cluster, client: Client) -> None:
    # tests/external/applications/django runs the excerpts from the shop.
    programs = [block for block in blocks("python.md", "python") if not block.startswith("# shop/")]
    work = cluster.work / "manual"
    (work / "app").mkdir(parents=True)
    for module in [block for block in programs if block.startswith("# app/")]:
        programs.remove(module)
        (work / module.partition("\n")[0].removeprefix("# ")).write_text(module)
    # The package is not installed for the workers' interpreter.
    (work / "stint").symlink_to(os.path.dirname(stint.__file__))
    subprocess.run([sys.executable, "-m", "stint", "deploy", "app.jobs"], cwd=work, check=True, capture_output=True)
    output = subprocess.check_output([sys.executable, "-c", "".join(programs)], cwd=work, text=True)
    equal(output.split(), ["42", "42", "42", "84", "1", "2", "3", "done", "done", "done", "False", "True"])
    eager_only = ["-q", "-p", "no:cacheprovider", "-k", "not real_workers", "app/test_jobs.py"]
    subprocess.run([sys.executable, "-m", "pytest", *eager_only], cwd=work, check=True)
    client.apply(declare("app.orders", work).stdout)
    run = client.wait(client.submit("daily").id)
    equal(client.result(run.id), b"42")


def documented_application_runs(cluster: Cluster, client: Client) -> None:
    module, caller = blocks("application.md", "python")
    work = cluster.work / "application"
    (work / "orders").mkdir(parents=True)
    (work / "orders/jobs.py").write_text(module)
    (work / "pyproject.toml").write_text(*blocks("application.md", "toml"))
    (work / "stint").symlink_to(os.path.dirname(stint.__file__))
    subprocess.run([sys.executable, "-m", "stint", "deploy"], cwd=work, check=True, capture_output=True)
    equal(subprocess.check_output([sys.executable, "-c", caller], cwd=work, text=True), "42\n")
    client.apply('set = "orders"', prune=True)


def documented_tenants_take_turns(cluster: Cluster, client: Client) -> None:
    work = cluster.work / "tenants"
    (work / "hooks").mkdir(parents=True)
    for program in blocks("tenants.md", "python"):
        (work / program.partition("\n")[0].removeprefix("# ")).write_text(program)
    (work / "stint").symlink_to(os.path.dirname(stint.__file__))
    (work / "pyproject.toml").write_text(blocks("application.md", "toml")[0].replace("orders", "hooks"))
    follow_tenants_guide(cluster, client, work, [sys.executable, "-m", "stint", "deploy"], [sys.executable, "send.py"])


def celery_table_holds(cluster: Cluster, client: Client) -> None:
    page = (ROOT / "docs/guides/from-celery.md").read_text()
    sections = {section.partition("\n")[0]: section for section in page.split("\n## ")}
    row = re.compile(r"(?m)^\| .*? \| `(.*?)` \|(?: `(.*?)` \|$)?")
    module = blocks("from-celery.md", "python")[0]
    for number, (keys, _) in enumerate(row.findall(sections["Task options"])):
        module += f"@stint.job({keys})\ndef option{number}() -> None: ...\n"
    (work := cluster.work / "celery").mkdir()
    (work / "stint").symlink_to(os.path.dirname(stint.__file__))
    (work / "sums.py").write_text(module)
    client.apply(declare("sums", work).stdout)
    names = runpy.run_path(str(work / "sums.py")) | {"tomorrow": datetime.now(UTC) + timedelta(days=1)}
    calls = row.findall(sections["Calls"])
    assert calls and "option0" in names
    for call, expected in calls:
        if expected:
            equal((call, eval(call, names)), (call, eval(expected)))
        else:
            exec(call, names)
    for job in client.jobs(action="add", status="waiting"):
        client.delete(job.id)
    client.apply('set = "sums"', prune=True)


def plain_grpcio_fails_over_from_a_dead_replica(cluster: Cluster, client: Client) -> None:
    (cluster.work / "proto").symlink_to(ROOT / "proto")
    (cluster.work / "service.json").write_text(*blocks("grpc.md", "json"))
    (cluster.work / "plain.py").write_text(*blocks("grpc.md", "python"))
    (generate,) = (block for block in blocks("grpc.md", "sh") if "grpc_tools" in block)
    cluster.kill(IDS[0])
    without_package = os.environ | {"PYTHONPATH": ""}
    id = subprocess.check_output(["sh", "-ec", generate + "python plain.py"], cwd=cluster.work, env=without_package)
    equal(client.job(id.decode().strip()).action, "noop")


TESTS = [
    documented_examples_run,
    documented_application_runs,
    documented_tenants_take_turns,
    celery_table_holds,
    plain_grpcio_fails_over_from_a_dead_replica,
]
