"""Ages the cluster on the last release, and then upgrades it in place to the program under test."""

from company import Company
from homes import pass_name_on
from judges import judge_history
from outages import overlook_outage
from rollout import upgrade_in_place
from routines import ROUTINES, check_out, ninety_days, render_thumbnails

# The last release also repeats successful jobs in a bulk retry, forms no series without `prefetch`, and gives a
# home to the next holder of its name. A job that waits for another keeps its slot from it.
NEW_ROUTINES = (overlook_outage, render_thumbnails, pass_name_on, check_out)


def age_on_release(company: Company) -> None:
    ninety_days(company, [routine for routine in ROUTINES if routine not in NEW_ROUTINES])


def upgrade_release(company: Company) -> None:
    """Upgrades all processes while jobs run, and reads the release's output."""
    company.host.install(company.plan.program)
    upgrade_in_place(company)
    judge_history(company, company.client, 40)
