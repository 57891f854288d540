"""Maintenance on the aged cluster."""

from company import Company
from ledger import Piece


def maintain(company: Company) -> None:
    """Holds receipts and a workflow through a restart, while other work runs. All of it must then be done once."""
    cluster = company.cluster
    selection = ["--action=receipt", "--action=books"]
    started = cluster.cli("maintenance", "start", *selection, "--for=12h", "--reason=a new database", "--wait")
    held = [company.order("receipt") for _ in range(100)]
    company.submit_keyed(held)
    name = f"books/maintenance{len(company.ledger.pieces)}"
    now = company.host.now()
    for step in ("extract", "load0", "load1", "publish"):
        held.append(company.ledger.expect(Piece(f"{name}/{step}", "books", now, now)))
    company.client.submit("books", {"piece": name})
    company.random.choice(cluster.replicas).restart()
    company.held |= {"receipt", "books"}
    company.submit(company.order("payout"))
    company.settle()
    if early := [it.name for it in held if it.name not in company.ledger.open[it.action]]:
        company.report("ledger", f"{len(early)} pieces were done during maintenance, such as {early[0]}")
    counts = [it["count"] for it in cluster.call("/attention").get("maintenance", [])]
    if counts != [101]:
        company.report("alarms", f"maintenance holds 100 receipts and a run, but the status counts {counts}")
    cluster.cli("maintenance", "end", started.strip())
    company.held -= {"receipt", "books"}
