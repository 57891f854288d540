"""Renames and rollbacks on the aged cluster, which must neither repeat nor lose work."""

import copy
import json

import tomli_w

from company import Company
from judges import judge_history

NEW_NAMES = {"report": "summary", "receipt": "confirmation", "bystander": "onlooker", "reminder": "nudge"}


def rename_and_roll_back(company: Company) -> None:
    """Renames a nightly schedule and actions with waiting and running jobs for one night, and then undoes that."""
    cluster = company.cluster
    renamed = copy.deepcopy(company.declarations)
    for old, new in NEW_NAMES.items():
        renamed["actions"][new] = {**renamed["actions"].pop(old), "renamed_from": old}
    renamed["actions"]["summary"]["schedules"][0].update(name="nightly", renamed_from="")
    renamed["actions"]["summary"]["environment"] = {"WORK": "report"}

    runs = cluster.call("/crons/report/stats")["runs"]
    cluster.cli("queue", "pause", "receipt")
    receipts = [company.order("receipt") for _ in range(40)]
    company.submit_keyed(receipts[:20])
    cluster.apply(tomli_w.dumps(renamed))
    # The application still uses the old name, and repeats its first call.
    company.submit_keyed(receipts)
    if (waiting := len(list(company.client.jobs(action="confirmation", status=["waiting"])))) != len(receipts):
        company.report("ledger", f"{waiting} of {len(receipts)} receipts wait in the renamed queue")
    if cluster.call("/crons/summary/stats?name=nightly")["runs"] != runs:
        company.report("ledger", "the renamed schedule has lost its statistics")
    reuse_name(company, "bystander")
    company.pass_night()
    company.wait("ledger", lambda: list(company.ledger.open["report"]))

    revision = json.loads(cluster.cli("--output=json", "revision", "list", "--set=default"))["revisions"][1]["number"]
    cluster.cli("revision", "rollback", str(revision), "--set=default", "--yes")
    cluster.cli("queue", "resume", "receipt")
    judge_history(company, company.client, 40)


def reuse_name(company: Company, name: str) -> None:
    """Lets another action have a former name for a moment. It must get nothing of the renamed one."""
    cluster = company.cluster
    cluster.call("/declarations", {"text": f"set = 'reuse'\nactions.{name}.shell = 'true'"})
    if list(company.client.jobs(action=name)) or cluster.call(f"/actions/{name}/stats").get("runs"):
        company.report("ledger", f"the new {name} has the history of the renamed one")
    cluster.call("/declarations", {"text": "set = 'reuse'", "prune": True})
