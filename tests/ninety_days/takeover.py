"""Rehearses the loss of a site on a copy of the aged cluster, after which a standby takes over.

A standby needs `cluster.peers` and managed certificates, to which the company's cluster can only move through a backup.
The copy's workers run no declared action, so they cannot repeat the company's other work.
"""

import json
import os
import re
import shutil
import ssl
import urllib.request
from pathlib import Path

import stint
import tomli_w
from harness import Replica, run, wait_until

from company import Company
from judges import judge_history
from ledger import Piece

# The repair holds jobs of both. The lost site has run the transfers, and has not run the statements.
ACTIONS = ("transfer", "statement")


def lose_site(company: Company) -> None:
    """Loses the only voter, repairs the standby, and rebuilds the voter from it."""
    with company.spare_replica(6) as voter, company.spare_replica(7) as standby:
        ca = start_site(company, voter, standby)
        with stint.Client([voter.address, standby.address], ca=ca, timeout=120) as client:
            cli(company, voter, "maintenance", "end", "restore")
            transfers = order(company, client, "transfer", 20)
            wait_for_work(company, transfers[:1])
            for action in ACTIONS:
                cli(company, voter, "queue", "pause", action)
            transfers += order(company, client, "transfer", 20)
            statements = order(company, client, "statement", 10)
            wait_until("the standby to have the last job", lambda: standby.call(f"/jobs/{statements[-1].job}"))
            repair = [company.cluster.program, "repair", f"--config={standby.config}"]
            rehearsal = run([*repair, "--rehearse"])
            if f"statement: {len(statements)}" not in rehearsal and "other action" not in rehearsal:
                company.report("ledger", f"the rehearsal does not hold the statements: {rehearsal}")
            # The standby stops first, so it does not learn that the remaining transfers have run.
            standby.kill()
            cli(company, voter, "queue", "resume", "transfer")
            wait_for_work(company, transfers)
            voter.kill()

            last_entry = re.findall(r"its last entry is (\d+)", run([*repair, "--look"]))[0]
            run([*repair, f"--confirm={last_entry}"])
            start(company, standby)
            for action in ACTIONS:
                cli(company, standby, "queue", "resume", action)
            wait_for_work(company, [piece for action in ACTIONS for piece in order(company, client, action, 1)])
            release_held_work(company, client, standby, transfers + statements)

            shutil.rmtree(voter.data_dir)
            start(company, voter)
            wait_until("the standby to leave", lambda: not standby.is_running, seconds=10 * company.plan.timeout)
            wait_for_work(company, order(company, client, "transfer", 1))
            judge_history(company, client, 40)


def release_held_work(company: Company, client: stint.Client, standby: Replica, pieces: list[Piece]) -> None:
    """Checks that each piece is done or held, cancels the held jobs that the lost site has run, and runs the others."""
    jobs = {piece.name: client.job(piece.job) for piece in pieces}
    held = [it for it in pieces if jobs[it.name].wait_detail.maintenance.reason == "repair"]
    undone = [it for it in pieces if it.name in company.ledger.open[it.action]]
    if unlisted := [it.name for it in pieces if it not in held and (it in undone or jobs[it.name].status != "done")]:
        company.report("ledger", f"{len(unlisted)} pieces are neither done nor held, such as {jobs[unlisted[0]]}")
    if early := [it.name for it in pieces if it.action == "statement" and it not in undone]:
        company.report("ledger", f"{len(early)} pieces were done before their release, such as {early[0]}")
    # The hold also has the company's other unfinished jobs.
    listed = json.loads(cli(company, standby, "--output=json", "maintenance", "list"))["maintenance"]
    if not any(it["reason"] == "repair" and it["held"] >= len(held) for it in listed):
        company.report("alarms", f"the repair holds {len(held)} pieces, but the list of maintenance is {listed}")
    pages = client.pages(stint.rpc.Jobs.ListJobs, stint.v0.ListJobsRequest(held=True))
    found = {job.id for page in pages for job in page.jobs}
    if missing := [it.name for it in held if it.job not in found]:
        company.report("alarms", f"the list of held jobs lacks {len(missing)} pieces, such as {missing[0]}")
    for piece in held:
        if piece not in undone:
            client.cancel(piece.job)
    cli(company, standby, "maintenance", "end", "restore")
    wait_for_work(company, undone)


def start_site(company: Company, voter: Replica, standby: Replica) -> Path:
    """Restores a new backup on the voter, lets the standby join, and returns the file of their authority."""
    backup = company.directory / "site.backup"
    company.cluster.cli("backup", str(backup))
    secret = company.directory / "cluster.secret"
    secret.touch(0o600)
    secret.write_text(os.urandom(32).hex())
    model = company.declarations["actions"]["payout"]
    action = {key: model[key] for key in ("command", "working_dir", "reuse")} | {"capacity": {"bank": 1}}
    lists = {"peers": [voter.peer_address], "standbys": [standby.peer_address]}
    for replica in (voter, standby):
        addresses = {"client_address": replica.address, "peer_address": replica.peer_address}
        config = {
            "replica": {"data_dir": "data", "insecure_open": True, **addresses},
            "cluster": {"secret_file": str(secret), "restore_from": str(backup), **lists},
            # This process checks certificates with the real clock, which is months ahead.
            "tls": {"certificate_lifetime": "366d"},
            "worker": {"lease_ttl": "30s", "drain_limit": "1s", "capacity": {"bank": 1}},
            "actions": dict.fromkeys(ACTIONS, action),
        }
        replica.config.write_text(tomli_w.dumps(config))
    # The empty voter restores nothing until its standby has answered.
    standby.start()
    start(company, voter)
    wait_for_start(company, standby)
    # A snapshot has no output, so a new standby is complete only when it has fetched that too.
    company.wait("ledger", lambda: [] if "fetched all job output" in standby.log.read_text() else [standby.tail()])
    members = standby.call("/meta/cluster_status")["members"]
    assert [it["clientAddress"] for it in members if it.get("isStandby")] == [standby.address], members
    return standby.data_dir / "ca.pem"


def start(company: Company, replica: Replica) -> None:
    replica.start()
    wait_for_start(company, replica)


def wait_for_start(company: Company, replica: Replica) -> None:
    """Waits until a replica answers a read over TLS."""

    def answers() -> object:
        if not replica.is_running:
            raise RuntimeError(f"the replica has exited:\n{replica.tail()}")
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=replica.data_dir / "ca.pem"))
        replica.http = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
        return replica.call("/workers")

    replica.url = f"https://{replica.address}"
    wait_until(f"the replica at {replica.address}", answers, seconds=10 * company.plan.timeout, pause=0.2)


def order(company: Company, client: stint.Client, action: str, count: int) -> list[Piece]:
    pieces = [company.order(action) for _ in range(count)]
    for piece in pieces:
        piece.is_rehearsal = True
    company.submit_keyed(pieces, client)
    return pieces


def wait_for_work(company: Company, pieces: list[Piece]) -> None:
    def undone() -> list[str]:
        return [f"{it.name} (job {it.job}) is not done" for it in pieces if it.name in company.ledger.open[it.action]]

    company.wait("ledger", undone)


def cli(company: Company, replica: Replica, *arguments: str) -> str:
    return run([company.cluster.program, f"--address={replica.address}", f"--ca={replica.data_dir}/ca.pem", *arguments])
