"""Database outages, after which several people retry the failed work at once, each through another interface."""

import json
import math
import subprocess
from collections.abc import Callable, Iterator
from contextlib import suppress
from multiprocessing.pool import ThreadPool

from stint import rpc, v0
from stint.errors import Conflict

from company import Company
from ledger import Piece

ACTION = "invoice"


def repair_outage(company: Company) -> None:
    retry_everywhere(company, fail_invoices(company))


def retry_parent(company: Company) -> None:
    """Retries a parent of which some children have succeeded, and others have failed in an outage."""
    outage = company.directory / "database-is-down"
    outage.touch()
    invoices = [company.order(ACTION, ready=math.inf) for _ in range(3)]
    children = [*invoices, *(company.order("receipt") for _ in range(5))]
    parent = company.client.submit("billing", {"pieces": " ".join(it.name for it in children)})
    company.client.wait(parent.id, follow_retries=False)
    outage.unlink()
    for piece in invoices:
        piece.ready = -math.inf
    company.client.wait(company.client.retry(parent.id).id)
    company.wait("alarms", lambda: miscounts(company, 0))


def correct_jobs(company: Company) -> None:
    """Corrects a waiting and a failed job, whose first parameters name no work and must have no effect."""
    outage = company.directory / "database-is-down"
    outage.touch()
    failed = company.client.submit(ACTION, {"piece": "mistake"})
    company.wait("alarms", lambda: miscounts(company, 1))
    outage.unlink()
    company.pause("queue", ACTION)
    waiting = company.client.submit(ACTION, {"piece": "mistake"})
    for job in (failed, waiting):
        piece = company.order(ACTION)
        piece.job = company.cluster.cli("job", "retry", job.id, "-p", f"piece={piece.name}").strip()
    company.resume("queue", ACTION)
    company.wait("alarms", lambda: miscounts(company, 0))


def reach_work_by_its_first_id(company: Company) -> None:
    """Repairs a failure that has canceled a dependant, and starts three jobs that were delayed by mistake."""
    outage = company.directory / "database-is-down"
    outage.touch()
    invoice, receipt = (company.order(action, ready=math.inf) for action in (ACTION, "receipt"))
    company.submit(invoice)
    company.submit(receipt, after=[invoice.job])
    company.client.wait(receipt.job)
    outage.unlink()
    company.client.retry(invoice.job)
    invoice.ready = receipt.ready = -math.inf
    moved, repeated = company.order("receipt"), company.order("receipt")
    for piece in (moved, repeated):
        company.submit(piece, delay="1000d", unique_key=piece.name)
    company.cluster.cli("job", "retry", moved.job)
    company.submit(repeated, unique_key=repeated.name)
    edited = company.order("receipt")
    company.client.submit("receipt", {"piece": "outdated"}, unique_key=edited.name, unique_replace=True, delay="1000d")
    company.submit(edited, unique_key=edited.name, unique_replace=True, delay="1000d", delay_max=0)
    company.wait("alarms", lambda: miscounts(company, 0))


def overlook_outage(company: Company) -> Iterator[None]:
    """Leaves the failed work for two nights, while other jobs of its action succeed."""
    pieces = fail_invoices(company)
    for _ in range(2):
        company.submit(company.order(ACTION))
        yield
    retry_everywhere(company, pieces)


def fail_invoices(company: Company) -> list[Piece]:
    """Lets jobs fail with all their retries."""
    outage = company.directory / "database-is-down"
    outage.touch()
    pieces = [company.order(ACTION, ready=math.inf) for _ in range(10 + company.plan.jobs // 200)]
    company.submit_keyed(pieces)
    company.wait("alarms", lambda: miscounts(company, len(pieces)))
    outage.unlink()
    return pieces


def retry_everywhere(company: Company, pieces: list[Piece]) -> None:
    if not company.wait("alarms", lambda: miscounts(company, len(pieces))):
        return
    cluster = company.cluster
    cause = company.client.failures(action=ACTION).groups[0].cause
    mailed = pieces[0].job

    def from_python() -> None:
        with suppress(Conflict):
            company.client.retry(mailed)

    by_grpc = v0.BulkJobsRequest(operation="retry", filter=v0.JobFilter(action=ACTION, failed=True))
    as_the_page = {"operation": "retry", "filter": {"cause": cause, "unresolved": True}}
    people: list[Callable[[], object]] = [
        lambda: cluster.cli("job", "retry", f"--action={ACTION}"),
        lambda: subprocess.run(cluster.command("job", "retry", mailed), capture_output=True, check=False),
        lambda: cluster.replicas[-1].call("/jobs/bulk", as_the_page),
        lambda: company.client.call(rpc.Jobs.BulkJobs, by_grpc),
        from_python,
    ]
    company.random.shuffle(people)
    with ThreadPool(len(people)) as pool:
        pool.map(lambda retry: retry(), people)
    for piece in pieces:
        piece.ready = -math.inf
    company.wait("alarms", lambda: miscounts(company, 0))


def miscounts(company: Company, expected: int) -> list[str]:
    """Returns the first view of the unresolved work that differs from the ledger."""
    for view, count in count_unresolved(company):
        if count != expected:
            return [f"{view} has {count} of {expected} failed invoices"]
    return []


def count_unresolved(company: Company) -> Iterator[tuple[str, int]]:
    groups = company.cluster.call("/attention").get("unresolved", {}).get("groups", [])
    yield "the largest group in the status", max((it["actions"].get(ACTION, 0) for it in groups), default=0)
    yield "the metric", company.metrics().total("stint_jobs_unresolved", ACTION)
    listed = json.loads(company.cluster.cli("--output=json", "job", "failures", f"--action={ACTION}"))
    yield "`job failures`", listed["total"]
