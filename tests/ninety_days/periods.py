"""The operations after which each period of a schedule must be done once, or be listed as a hole."""

from datetime import datetime

import tomli_w

from company import WORKER_SETTINGS, Company, as_datetime
from host import DAY_SECONDS, ZONE
from ledger import Piece


def turn_host_off(company: Company) -> None:
    """Keeps the only host of a nightly job off for two nights. The older job expires, and the newer one runs."""
    worker = company.cluster.add_remote_worker(WORKER_SETTINGS, labels=["role=branch"])
    worker.stop()
    today = company.host.today()
    declare(company, "stocktake", "branch", schedule=daily(company, 0), expires=company.host.duration(0.9))
    expect(company, "stocktake", today + 2)
    company.pass_night()
    company.pass_night()
    worker.start()
    company.settle()

    holes = company.cluster.call("/crons/stocktake").get("holes", [])
    listed = [datetime.fromisoformat(hole[end]).timestamp() for hole in holes for end in ("after", "until")]
    if listed != [company.host.time_of(today), company.host.time_of(today + 1)]:
        company.report("ledger", f"stocktake has not run on day {today + 1}, but its holes are {holes}")
    expect(company, "stocktake", today + 1)
    company.fill_holes("stocktake")
    retire(company, "stocktake")


def update_time_zone(company: Company) -> None:
    """Sets a zone back by two hours while the tick at noon is already computed."""
    company.pass_night()
    company.settle()
    today = company.host.today()
    declare(company, "payroll", "shop", schedule=daily(company, 12), time_zone=ZONE)
    company.host.set_zone(-company.host.day_seconds // 12)
    for replica in company.cluster.replicas:
        replica.restart()
    expect(company, "payroll", today + 12 / 24)
    expect(company, "payroll", today + 1 + 14 / 24)
    company.pass_night(2)
    retire(company, "payroll")


def run_schedule_twice(company: Company) -> None:
    """Repeats a manual run with its idempotency key, as a script does after a lost answer."""
    schedule = {"action": "noop", "name": "manual", "schedule": "0 0 29 2 *"}
    company.cluster.call("/crons", schedule)
    ids = {company.cluster.call("/crons/noop/run?name=manual", {}, key="manual")["id"] for _ in range(2)}
    if len(ids) != 1:
        company.report("ledger", f"one manual run has created the jobs {ids}")
    company.client.wait(ids.pop())
    company.cluster.call("/crons/noop?name=manual", method="DELETE")


def daily(company: Company, hour: int) -> str:
    minutes = company.host.day_seconds // 60
    is_real = company.host.day_seconds == DAY_SECONDS
    return f"0 {hour} * * *" if is_real else f"{minutes * hour // 24}-59/{minutes} * * * *"


def declare(company: Company, action: str, role: str, **schedule: str) -> None:
    """Declares a scheduled action in a set of its own, which must not take over one of the company's actions."""
    model = company.declarations["actions"]["page"]
    table = {
        "command": [*model["command"][:-1], "tick"],
        "working_dir": model["working_dir"],
        "reuse": model["reuse"],
        "where": f"role == {role}",
        "schedules": [{"parameters": {"at": "{scheduled:time}"}, **schedule}],
    }
    company.cluster.apply(tomli_w.dumps({"set": action, "actions": {action: table}}))


def expect(company: Company, action: str, day: float) -> None:
    due = round(company.host.time_of(day))
    company.ledger.expect(Piece(f"{action}/{as_datetime(due):%Y-%m-%dT%H:%M}", action, due, due))


def retire(company: Company, action: str) -> None:
    """Waits for the work of a schedule, after which no schedule may have a hole, and deletes it."""
    company.settle()
    for item in company.cluster.call("/attention")["items"]:
        if item["kind"] == "hole":
            company.report("ledger", f"all work is done, but {item['description']}: {item['holes']}")
    company.cluster.cli("cron", "delete", action)
