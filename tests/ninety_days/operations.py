"""The operations on the aged cluster, in random order. To add one, write a function and list it in OPERATIONS.

An operation runs on both companies, and must make the same calls on each: use `company.random`, and `company.host` for
times. It enters new work with `company.order`. The caller then waits for that work and applies all three judgements.
"""

import json
import math
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import stint
from harness import REPLICA_CONFIG, run, wait_until

from changes import rename_and_roll_back
from company import Company
from deployments import deploy
from homes import flood_audit_log, judge_homes
from host import SYNC_DELAY_MS
from judges import judge_history
from maintenance import maintain
from outages import correct_jobs, reach_work_by_its_first_id, repair_outage, retry_parent
from periods import run_schedule_twice, turn_host_off, update_time_zone
from rollout import roll_out, upgrade_in_place
from takeover import lose_site
from teams import add_team
from values import archive_documents, outlive_a_version
from webhooks import receive_webhook

Operation = Callable[[Company], None]
# The syncs of one replica for one log entry: the log, history, output and its index, and as many in the background.
ENTRY_SYNCS_MAX = 8
# The syncs with which three replicas rewrite their files after a deletion, however small. They usually take 50.
REWRITE_SYNCS_MAX = 100
# A replica starts to free disk space two seconds after the last deletion, which belongs to the deletion's cost.
SWEEP_SECONDS = 3


def burst(company: Company) -> None:
    """Runs the reminders from all ninety days, which are due in the same minute."""
    # Jobs that end during a sync share the next one. With short syncs, their number depends on the free CPU time.
    company.host.delay_syncs(10 * SYNC_DELAY_MS)
    company.resume("queue", "reminder")
    company.settle()
    company.host.delay_syncs(SYNC_DELAY_MS)


def restart_replicas(company: Company) -> None:
    """Restarts each replica while jobs run."""
    for replica in company.random.sample(company.cluster.replicas, len(company.cluster.replicas)):
        company.submit_keyed([company.order("receipt") for _ in range(50)])
        replica.restart()


def add_replica(company: Company) -> None:
    """Adds a voter, reads old output from it, and removes it again."""
    cluster = company.cluster
    with company.spare_replica(4) as replica:
        config = REPLICA_CONFIG.format(**vars(replica), members="", has_worker="false")
        advertised = f'advertise_client = "{replica.address}"\nadvertise_peer = "{replica.peer_address}"\n'
        replica.config.write_text(config.replace("members = []", "").replace("[cluster]", advertised + "[cluster]"))
        invitation = json.loads(cluster.cli("--output=json", "cluster", "invite"))["invitation"]
        run([cluster.program, "cluster", "join", f"--config={replica.config}", invitation])
        replica.start()

        def is_voter() -> bool:
            return any(
                it["id"] == replica.id and it["isVoter"] for it in cluster.call("/meta/cluster_status")["members"]
            )

        wait_until("the new replica to vote", is_voter, seconds=10 * company.plan.timeout, pause=0.2)
        with stint.Client(replica.address, timeout=120) as client:
            judge_history(company, client, 40)
        cluster.cli("cluster", "remove", replica.id)


def read_old_output(company: Company) -> None:
    judge_history(company, company.client, 100 + company.plan.jobs // 1000)


def back_up(company: Company) -> None:
    path = company.directory / "manual.backup"
    path.unlink(missing_ok=True)
    company.cluster.cli("backup", str(path))


def restore(company: Company) -> None:
    """Rehearses a restore on a replica without a worker, which must have the old output and the unfinished work."""
    back_up(company)
    with company.spare_replica(5) as replica:
        member = '{{ id = "{id}", client_address = "{address}", peer_address = "{peer_address}" }}'
        config = REPLICA_CONFIG.format(**vars(replica), members=member.format_map(vars(replica)), has_worker="false")
        replica.config.write_text(config.replace(f"{1:032}", f"{2:032}"))
        run([company.cluster.program, "restore", f"--config={replica.config}", f"{company.directory}/manual.backup"])
        replica.restart()
        with stint.Client(replica.address, timeout=120) as client:
            judge_history(company, client, 40)
            for action in ("receipt", "reminder"):
                jobs = client.jobs(action=action, status=["waiting", "running"])
                waiting = {it.parameters.entries["piece"] for it in jobs}
                if wrong := waiting ^ company.ledger.open[action].keys():
                    company.report("ledger", f"the restore loses or repeats {len(wrong)} pieces, such as {min(wrong)}")


def apply_export(company: Company) -> None:
    """Applies the cluster's own export as a dry run, which fails if it would change anything."""
    (path := company.directory / "export.toml").write_text(company.cluster.cli("export"))
    company.cluster.cli("apply", "--dry-run", "--prune", str(path))


def shorten_retention(company: Company) -> None:
    company.retain(36)
    with bounded_deletion(company, "retention"):
        company.compact()


def delete_in_bulk(company: Company) -> None:
    company.deleted["survey"] = company.host.now()
    with bounded_deletion(company, "a bulk deletion"):
        delete = ["job", "delete", "--action=survey", "--status=done"]
        counted = json.loads(company.cluster.cli("--output=json", *delete, "--dry-run"))
        company.cluster.cli(*delete, f"--selection={counted['selection']}")


OPERATIONS: list[Operation] = [
    burst,
    restart_replicas,
    roll_out,
    upgrade_in_place,
    deploy,
    archive_documents,
    outlive_a_version,
    add_replica,
    add_team,
    maintain,
    read_old_output,
    rename_and_roll_back,
    turn_host_off,
    update_time_zone,
    run_schedule_twice,
    apply_export,
    repair_outage,
    retry_parent,
    correct_jobs,
    reach_work_by_its_first_id,
    back_up,
    restore,
    lose_site,
    shorten_retention,
    delete_in_bulk,
    flood_audit_log,
    receive_webhook,
]


def close(company: Company) -> None:
    """Lets the bystander finish, after which no work may be left."""
    (company.directory / "closed").touch()
    for piece in company.ledger.open["bystander"].values():
        piece.ready = -math.inf
    company.settle()
    judge_history(company, company.client, 40)
    judge_homes(company)
    if left := [name for pieces in company.ledger.open.values() for name in pieces]:
        company.report("ledger", f"{len(left)} pieces are left, such as {left[0]}")


@contextmanager
def bounded_deletion(company: Company, name: str) -> Iterator[None]:
    """Limits the syncs for each log entry. A sync for each job would cost both companies the same."""
    first_index = company.metrics().total("stint_log_applied_index")
    before = company.host.cost()
    yield
    time.sleep(SWEEP_SECONDS)
    syncs = company.host.cost().since(before).syncs
    entries = company.metrics().total("stint_log_applied_index") - first_index
    if syncs > REWRITE_SYNCS_MAX + ENTRY_SYNCS_MAX * entries * len(company.cluster.replicas):
        company.report("cost", f"{name} took {syncs:,} syncs for {entries} log entries")
