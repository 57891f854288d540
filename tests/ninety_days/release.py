"""Ages the cluster on the last release, and then upgrades it in place to the program under test."""

from company import Company
from judges import judge_history, unmigrated_days
from outages import overlook_outage
from rollout import upgrade_in_place
from routines import ROUTINES, ninety_days, render_thumbnails, snooze_for_days, snooze_until_expiry

# The last release does not list unresolved work, report snoozed jobs, or form series without `prefetch`.
NEW_ROUTINES = (overlook_outage, snooze_for_days, snooze_until_expiry, render_thumbnails)


def age_on_release(company: Company) -> None:
    ninety_days(company, [routine for routine in ROUTINES if routine not in NEW_ROUTINES])


def upgrade_release(company: Company) -> None:
    """Upgrades all processes while jobs run, and reads old output until all of it is migrated."""
    cluster = company.cluster

    def unmigrated() -> list[str]:
        judge_history(company, company.client, 10)
        return [day for replica in cluster.replicas for day in unmigrated_days(replica)]

    assert unmigrated(), "the release has stored no output in its own format"
    company.host.install(company.plan.program)
    upgrade_in_place(company)
    company.wait("ledger", unmigrated)
