"""The options of a job submission."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Literal, TypedDict

from . import _values as values
from . import v0

Prefer = Literal["spread", "pack", "same"]


class Submission(TypedDict, total=False):
    """Omitted options use the action's defaults."""

    retries: int | None
    capacity: Mapping[str, int] | None
    deadline: values.Duration | None
    stop_timeout: values.Duration | None
    scheduled_at: datetime | None
    expires_at: datetime | None
    priority: int | None
    where: str
    prefer: Prefer | None
    after: Sequence[str]
    when: Literal["success", "failure", "always"] | None
    unique_key: str
    idempotency_key: str


def submission(action: str, parameters: Mapping[str, str] | None, options: Submission) -> v0.SubmitJobRequest:
    if unknown := options.keys() - Submission.__optional_keys__:
        raise TypeError(f"unknown job option {min(unknown)!r}")
    return v0.SubmitJobRequest(
        action=action,
        parameters=values.parameters(parameters),
        retries=options.get("retries"),
        capacity_map=values.capacity(options.get("capacity")),
        deadline=values.duration(options.get("deadline")),
        stop_timeout=values.duration(options.get("stop_timeout")),
        scheduled_at=values.timestamp(options.get("scheduled_at")),
        expires_at=values.timestamp(options.get("expires_at")),
        priority=options.get("priority"),
        where=options.get("where"),
        prefer=options.get("prefer"),
        after=values.string_list(options.get("after", ())),
        when=options.get("when"),
        unique_key=options.get("unique_key"),
        idempotency_key=options.get("idempotency_key"),
    )
