"""Deployments of the company's application, during which a job may reach only code that can run it."""

import json
import sys
from pathlib import Path

import tomli_w

from company import HERE, Company


def deploy(company: Company) -> None:
    """Adds a parameter twice: first with the declaration ahead of the code, and then with the code ahead."""
    install(company, 1)
    declare(company, 1)
    for release, steps in [(2, (declare, install)), (3, (install, declare))]:
        for step in steps:
            for caller in (release - 1, release) * 5:
                piece = company.order("quote")
                piece.job = company.client.submit("quote", {"piece": piece.name, f"since_{caller}": ""}).id
            company.submit_keyed([plain := company.order("quote")])
            company.client.wait(plain.job, timeout=company.plan.timeout)
            step(company, release)
        company.settle()
    if repeated := [job.id for job in company.client.jobs(action="quote") if len(job.attempts) != 1]:
        company.report("ledger", f"a deployment repeated the jobs {repeated}")


def install(company: Company, release: int) -> None:
    """Switches the symlink to a release, whose file `description` says what its code accepts."""
    (directory := company.directory / f"release-{release}").mkdir()
    for name in ("ledger", "host"):
        (directory / name).symlink_to(company.directory / name)
    quote = {"required": ["piece"], "optional": [f"since_{number}" for number in range(1, release + 1)]}
    (directory / "description").write_text(json.dumps({"actions": {"quote": quote}}) + "\n")
    (link := company.directory / "next").symlink_to(directory)
    link.rename(company.directory / "current")


def declare(company: Company, release: int) -> None:
    application = {
        "command": [str(Path(sys.executable).resolve()), "-IS", str(HERE / "job.py"), "released"],
        "working_dir": str(company.directory / "current"),
        "code_revision": str(release),
        "describe": True,
        "reuse": 1000,
        "max_running": 2,
    }
    tables = {"applications": {"sales": application}, "actions": {"quote": {"application": "sales"}}}
    company.cluster.apply(tomli_w.dumps({"set": "sales", **tables}))
