"""Compares what the cluster shows with the ledger, and the costs of the two companies with each other."""

import math
import random
from collections import defaultdict
from functools import partial

import stint
from stint.errors import NotFound

from company import Company
from host import Cost
from ledger import Piece

COST_RATIO_MAX = 2
# Smaller costs are rounded up to these. In any operation, three replicas may each fill a new log segment of 2 MiB
# or rewrite a file, while those of the other company reach that threshold in another operation.
COST_MIN = Cost(syncs=75, opens=50, bytes=8 << 20)
# For each key of an action: its notification and kind of problem, and its metric.
ALARMS = {
    "late": ("late", "stint_jobs_late"),
    "slow": ("slow", "stint_jobs_slow"),
    "expect_every": ("missing", "stint_success_missing"),
}
# The overdue work that every seed must cause, so that the judgement of alarms cannot pass for lack of cases.
OVERDUE_CASES = {("late", "payout"), ("late", "import"), ("slow", "reindex"), ("expect_every", "report")}


def judge_cost(company: Company, operation: str, aged: Cost, control: Cost) -> None:
    for unit, cost, usual, least in zip(Cost._fields, aged, control, COST_MIN, strict=True):
        if cost > COST_RATIO_MAX * max(usual, least):
            company.report("cost", f"{operation} took {cost:,} {unit}, and {usual:,} with the jobs from one day")


def judge_alarms(company: Company) -> None:
    """Checks that the ledger's overdue work is in the metrics, the notifications and the list of problems."""
    for action, table in company.declarations["actions"].items():
        for key in ALARMS.keys() & table.keys():
            if (key, action) in company.silent_alarms:
                continue
            if not company.wait("alarms", partial(missing_alarms, company, key, action)):
                company.silent_alarms.add((key, action))
    company.wait("alarms", partial(hidden_queues, company))


def missing_alarms(company: Company, key: str, action: str) -> list[str]:
    event, metric = ALARMS[key]
    limit = company.host.now() - int(company.declarations["actions"][action][key].removesuffix("s"))
    pieces = company.ledger.open[action].values()
    if key == "expect_every":
        successes = (it.done_at for it in reversed(company.ledger.done) if it.action == action)
        waiting = {action: next(successes, company.host.time_of(0))} if pieces else {}
    else:
        waiting = {it.job: it.due for it in pieces}
    overdue = {subject: since for subject, since in waiting.items() if since < limit}
    if not overdue:
        return []
    company.judged_alarms.add((key, action))
    problems = [
        f"no `{event}` notification about {subject}"
        for subject, since in overdue.items()
        if company.ledger.alarms.get((event, subject), -math.inf) < since
    ]
    if (shown := company.metrics().total(metric, action)) < len(overdue):
        problems.append(f"{metric} is {shown}")
    if not any(
        it["kind"] == event and it.get("action") == action for it in company.cluster.call("/attention")["items"]
    ):
        problems.append(f"the status has no `{event}` item")
    return [f"{action} has {len(overdue)} overdue", *problems] if problems else []


def hidden_queues(company: Company) -> list[str]:
    """Compares the metrics of paused queues with the ledger, whether or not their actions have alarms."""
    problems = []
    now = company.host.now()
    for action in company.held:
        if ages := [now - it.due for it in company.ledger.open[action].values() if it.job and it.due < now]:
            metrics = company.metrics()
            count = metrics.total("stint_jobs_due", action)
            age = metrics.total("stint_jobs_due_age_seconds", action)
            # The ledger's time is from before the submission.
            if count != len(ages) or age < max(ages) - company.host.day_seconds / 2:
                problems.append(f"{action} has {len(ages)} due for {max(ages):.0f} s; metrics: {count} for {age} s")
    return problems


def judge_night(company: Company) -> None:
    """Checks that last night's backup and retention have succeeded."""

    def unsuccessful(action: str) -> list[str]:
        jobs = company.client.call(stint.rpc.Jobs.ListJobs, stint.v0.ListJobsRequest(action=action, limit=1)).jobs
        midnight = company.host.time_of(company.host.today())
        is_done = any(it.status == "done" and it.scheduled_at.seconds >= midnight for it in jobs)
        return [] if is_done else [f"{action} did not succeed last night: {[(it.id, it.status) for it in jobs]}"]

    company.wait("ledger", lambda: unsuccessful("cluster.backup") + unsuccessful("onlinegc_joblogs"))


def judge_history(company: Company, client: stint.Client, count: int) -> None:
    """Reads the output of about `count` random jobs, of every action. Only deleted and expired jobs may be gone."""
    by_action = defaultdict(list)
    for piece in company.ledger.pieces.values():
        if piece.done_at < math.inf and not piece.is_rehearsal:
            by_action[piece.action].append(piece)
    chooser = random.Random(company.random.random())
    share = min(count / len(company.ledger.done), 1)
    sample = [it for pieces in by_action.values() for it in chooser.sample(pieces, math.ceil(share * len(pieces)))]
    chooser.shuffle(sample)
    for piece in sample:
        judge_output(company, client, piece)


def judge_output(company: Company, client: stint.Client, piece: Piece) -> None:
    host = company.host
    age_max = company.retention_days * host.day_seconds
    is_deleted = piece.done_at < company.deleted.get(piece.action, -math.inf)
    try:
        lines = [line.data for line in client.logs(piece.job) if line.source != "stint"]
    except NotFound:
        lines = []
    if not lines and (is_deleted or piece.done_at < host.now() - age_max):
        return
    if is_deleted or piece.done_at < company.removed_before:
        company.report("ledger", f"the output of {piece.name} (job {piece.job}) has not been removed")
    elif lines[company.ledger.earlier_lines[piece.job] :] != [f"finished {piece.name}"]:
        company.report("ledger", f"the output of {piece.name} (job {piece.job}) is {lines}")
