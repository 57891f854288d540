"""The company's daily work. To add some, write a function and list it in ROUTINES.

A routine that lasts for days is a generator: each `yield` waits for the next working day.
"""

import json
import math
from collections.abc import Callable, Iterator, Sequence

from company import DAYS, Company, as_datetime, batches
from homes import pass_name_on
from judges import judge_alarms, judge_history, judge_night
from ledger import Piece
from outages import overlook_outage

Routine = Callable[[Company], Iterator[None] | None]
# The most nights that one routine lasts.
ROUTINE_NIGHTS_MAX = 3


def ninety_days(company: Company, routines: Sequence[Routine] = ()) -> None:
    """Runs these routines, by default all."""
    company.submit(company.order("bystander", ready=math.inf))
    # The operation `burst` releases the reminders, so that it can come in any order.
    company.pause("queue", "reminder")
    nights = DAYS // company.plan.stride
    starts = {routine: choose_nights(company, nights, ROUTINES[routine]) for routine in routines or ROUTINES}
    unfinished: list[Iterator[None]] = []
    for night in range(nights + 1):
        if night:
            company.pass_night(company.plan.stride)
        today = [routine for routine in starts if night in starts[routine]]
        company.random.shuffle(today)
        unfinished += filter(None, [routine(company) for routine in today])
        unfinished = [it for it in unfinished if next(it, "finished") != "finished"]
        company.settle()
        judge_alarms(company)
        if night:
            judge_night(company)
    assert not unfinished, "a routine lasts longer than ROUTINE_NIGHTS_MAX"
    # The nightly compactions alone may be two nights behind.
    company.removed_before = company.host.time_of(DAYS - company.retention_days - 2 * company.plan.stride - 0.25)
    judge_history(company, company.client, 20)


def choose_nights(company: Company, nights: int, times: int | None) -> set[int]:
    """Returns the nights after which a routine starts. One that is not daily never overlaps with itself."""
    if times is None:
        return set(range(nights))
    span = nights // times
    return {part * span + company.random.randrange(span - ROUTINE_NIGHTS_MAX) for part in range(times)}


def daily_share(company: Company, share: float) -> range:
    return range(math.ceil(company.plan.jobs * share * company.plan.stride / DAYS))


def after_nights(company: Company, nights: float) -> float:
    return company.host.time_of(company.host.today() + nights * company.plan.stride)


def send_receipts(company: Company) -> Iterator[None]:
    """Submits jobs with the application's keys, and repeats some of the submissions on the next working day."""
    pieces = [company.order("receipt") for _ in daily_share(company, 0.6)]
    company.submit_keyed(pieces)
    yield
    company.submit_keyed(pieces[:10])


def schedule_reminders(company: Company) -> None:
    """Schedules jobs for the last minute of the ninety days."""
    times = (company.host.time_of(DAYS) - 60 * company.random.random() for _ in daily_share(company, 0.2))
    company.submit_keyed([company.order("reminder", due=due) for due in times])


def delay_surveys(company: Company) -> None:
    """Submits delayed jobs with the client's keys."""
    days = min(company.random.randint(1, 14), max(DAYS - company.host.today(), 1)) - 0.5
    due = company.host.now() + days * company.host.day_seconds
    for batch in batches([company.order("survey", due=due) for _ in daily_share(company, 0.2)]):
        company.client.submit_all("survey", ({"piece": it.name} for it in batch), delay=company.host.duration(days))


def render_thumbnails(company: Company) -> None:
    """Submits a burst of short jobs, which a worker must claim in series although their action has no `prefetch`."""
    pieces = [company.order("thumbnail") for _ in range(150 + company.plan.jobs // 200)]
    company.submit_keyed(pieces)
    company.settle()
    ids = {piece.job for piece in pieces}
    jobs = [job for job in company.client.jobs(action="thumbnail") if job.id in ids]
    if repeated := [job.id for job in jobs if len(job.attempts) != 1]:
        company.report("ledger", f"{len(repeated)} thumbnails did not take one attempt, such as job {repeated[0]}")
    # With one slot, only the jobs of a series can have the same start.
    if len({attempt.started_at.ToMilliseconds() for job in jobs for attempt in job.attempts}) >= len(jobs):
        company.report("cost", f"none of {len(jobs)} thumbnails was claimed in a series")


def pay_out(company: Company) -> None:
    piece = company.order("payout")
    answer = company.cluster.cli("--output=json", "job", "submit", "payout", "-p", f"piece={piece.name}")
    piece.job = json.loads(answer)["id"]


def charge_with_retries(company: Company) -> None:
    company.submit(company.order("charge"))


def close_books(company: Company) -> None:
    name = f"books/{company.host.today()}"
    now = company.host.now()
    for step in ("extract", "load0", "load1", "publish"):
        company.ledger.expect(Piece(f"{name}/{step}", "books", now, now))
    company.client.submit("books", {"piece": name})


def check_out(company: Company) -> None:
    """Submits a job that waits for another one while it holds their only slot."""
    first, second = company.order("checkout"), company.order("checkout")
    first.job = company.client.submit("checkout", {"piece": first.name, "next": second.name}).id


def fail_refund(company: Company) -> None:
    company.submit(company.order("refund", must_fail=True))


def snooze_for_days(company: Company) -> None:
    company.submit(company.order("import", ready=after_nights(company, 2)))


def snooze_until_expiry(company: Company) -> None:
    piece = company.order("import", ready=after_nights(company, 2), must_fail=True)
    company.submit(piece, expires_at=as_datetime(piece.ready))


def run_for_days(company: Company) -> None:
    company.submit(company.order("reindex", ready=after_nights(company, 3)))


def forget_paused_queue(company: Company) -> Iterator[None]:
    company.settle()
    company.pause("queue", "payout")
    yield from [None] * 3
    company.resume("queue", "payout")


def forget_paused_schedule(company: Company) -> Iterator[None]:
    # A pause before the first tick leaves no hole.
    while not company.cluster.call("/crons/report")["fired"]:
        yield None
    company.settle()
    company.pause("cron", "report")
    yield from [None] * 3
    company.resume("cron", "report")
    company.wait_for_ticks(company.host.today())
    company.fill_holes("report")


# How often each routine starts, on random days, or None for every working day.
ROUTINES: dict[Routine, int | None] = {
    send_receipts: None,
    schedule_reminders: None,
    delay_surveys: None,
    pay_out: None,
    charge_with_retries: None,
    close_books: None,
    render_thumbnails: 2,
    check_out: 2,
    fail_refund: 3,
    overlook_outage: 2,
    snooze_for_days: 3,
    snooze_until_expiry: 1,
    run_for_days: 3,
    forget_paused_queue: 2,
    forget_paused_schedule: 2,
    pass_name_on: 2,
}
