"""Deliberate faults in the aged company, which show that each judgement can fail."""

import copy

import tomli_w
from harness import wait_until

from company import Company, Judgement
from operations import Operation


def repeat_work(company: Company) -> None:
    piece = company.order("receipt")
    company.submit(piece)
    company.client.wait(piece.job)
    company.client.wait(company.client.retry(piece.job, again=True).id, follow_retries=False)


def lose_work(company: Company) -> None:
    piece = company.order("receipt")
    company.submit(piece, delay="1h")
    company.client.delete(piece.job)


def restart_bystander(company: Company) -> None:
    def starts() -> int:
        company.read_ledger()
        return piece.starts

    piece = company.order("bystander", ready=float("inf"))
    company.submit(piece)
    wait_until("the bystander to start", lambda: starts() == 1)
    worker = company.client.job(piece.job).worker_id
    company.cluster.cli("worker", "drain", worker, "--limit=1s", "--wait")
    company.cluster.cli("worker", "resume", worker)
    wait_until("the bystander to restart", lambda: starts() == 2)


def waste_syncs(company: Company) -> None:
    for _ in range(200):
        company.submit(company.order("receipt"))


def silence_alarm(company: Company) -> None:
    """Removes `late` from the cluster, but not from the declarations that the judge reads."""
    declarations = copy.deepcopy(company.declarations)
    del declarations["actions"]["payout"]["late"]
    company.cluster.apply(tomli_w.dumps(declarations))
    company.pause("queue", "payout")
    company.submit(company.order("payout"))
    company.pass_night()


# Each fault, and the judgement that must detect it.
SABOTAGE: dict[Operation, Judgement] = {
    repeat_work: "ledger",
    lose_work: "ledger",
    restart_bystander: "ledger",
    waste_syncs: "cost",
    silence_alarm: "alarms",
}
