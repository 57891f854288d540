"""The parts of `submit_on_commit` that SQLAlchemy and Django share.

A job shares the outcome of a row that is written at the same moment: it is submitted when that row is committed.
"""

import logging
from collections.abc import Callable, Iterable
from typing import Any

from .errors import NotSubmitted

log = logging.getLogger("stint")

Submit = Callable[[], object]

# The values of libpq's PQtransactionStatus.
POSTGRES_IDLE, POSTGRES_ABORTED = 0, 3
# Returns null unless the transaction has written.
POSTGRES_WRITER_ID = "select txid_current_if_assigned()"


def submit_all(jobs: Iterable[Submit], error: Exception | None = None) -> None:
    """Tries every job, because their rows are committed. Then raises the first error, with the others as notes."""
    for submit in jobs:
        try:
            submit()
        except Exception as failure:
            if error is None:
                error = failure
            else:
                error.add_note(f"another job of this transaction was not submitted: {failure!r}")
    if error is not None:
        raise error


def after_count(count: int, submit: Submit) -> Submit:
    """Returns a function that submits at its last call, for a job that waits for several databases."""

    def count_commit() -> None:
        nonlocal count
        count -= 1
        if not count:
            submit()

    return count_commit


def report_dropped(count: int, doubtful: int = 0) -> None:
    """Reports the jobs of an abandoned transaction. Raises if some are `doubtful`: their rows may be committed."""
    text = f"{count} job(s) were not submitted, because their transaction was neither committed nor rolled back"
    if doubtful:
        raise NotSubmitted(f"{text}: call commit() or rollback() after submit_on_commit()")
    if count:
        log.warning(text)


def is_aborted(driver: Any) -> bool:
    """Detects a transaction with a failed statement, whose COMMIT PostgreSQL silently turns into a rollback."""
    return postgres_status(driver) == POSTGRES_ABORTED


def is_idle(driver: Any) -> bool:
    """Returns whether a driver's connection is known to have no open transaction."""
    return postgres_status(driver) == POSTGRES_IDLE or getattr(driver, "in_transaction", None) is False


def postgres_status(driver: Any) -> object:
    return getattr(getattr(driver, "info", None), "transaction_status", None)
