"""Each action's `HOME` and large results, which no other action may read, and the audit log's oldest record."""

import json
from multiprocessing.pool import ThreadPool
from pathlib import Path

import tomli_w

from company import Company
from host import DAY_SECONDS
from ledger import Piece

REMOVED_HOME_SECONDS = 7 * DAY_SECONDS
# The audit log keeps 100,000 submissions, so only a company with a million jobs fills it.
FLOOD_MAX = 110_000


def pass_name_on(company: Company) -> None:
    """Renames an action, gives its name to another, and removes both. Only the first may find its marker."""
    old, new = (f"{name}-{company.host.today()}" for name in ("export", "archive"))
    receipt = company.declarations["actions"]["receipt"]
    action = {"command": [*receipt["command"][:-1], "visit"], "working_dir": receipt["working_dir"], "reuse": 10}
    action["where"] = "role == shop"

    def declare(actions: dict[str, object]) -> None:
        company.cluster.call(
            "/declarations", {"text": tomli_w.dumps({"set": "homes", "actions": actions}), "prune": True}
        )

    def visit(name: str, files: list[str], expected: list[str]) -> Piece:
        piece = company.order(name)
        piece.job = company.client.submit(name, {"piece": piece.name, "files": " ".join(files)}).id
        company.client.wait(piece.job, timeout=company.plan.timeout)
        company.read_ledger()
        if piece.seen != expected:
            company.report("ledger", f"{piece.name} has read the files of {piece.seen}, and not of {expected}")
        return piece

    declare({old: action})
    first = visit(old, [], [])
    result = company.client.job(first.job).result_reference.location
    declare({new: {**action, "renamed_from": old}})
    second = visit(new, [result], [first.name, first.name])
    declare({new: action, old: action})
    third = visit(old, [second.marker, result], [])
    declare({})
    company.removed_homes.update(dict.fromkeys([second.marker, third.marker], company.host.now()))


def judge_homes(company: Company) -> None:
    """Checks that the marker of a removed action stays for a week, and is gone after a month."""
    ages = {marker: company.host.now() - at for marker, at in company.removed_homes.items()}
    if lost := [it for it, age in ages.items() if age < REMOVED_HOME_SECONDS and not Path(it).exists()]:
        company.report("ledger", f"deleted too early: {lost}")
    old = [it for it, age in ages.items() if age > 4 * REMOVED_HOME_SECONDS]
    company.wait("ledger", lambda: [f"{it} is not deleted" for it in old if Path(it).exists()])


def flood_audit_log(company: Company) -> None:
    """Submits jobs one by one. The log must still have the invitations of the workers from the first day."""
    with ThreadPool(16) as pool:
        pool.map(lambda _: company.client.submit("noop"), range(min(company.plan.jobs // 9, FLOOD_MAX)))
    records, after = [], ""
    while after is not None:
        page = company.cluster.call(f"/audit?limit=1000&after={after}")
        records += [it for it in page["records"] if it["operation"] == "InviteWorker"]
        after = page.get("next")
    if len(records) != len(company.cluster.remote_workers):
        company.report("ledger", f"the audit log has these invitations: {json.dumps(records)}")
