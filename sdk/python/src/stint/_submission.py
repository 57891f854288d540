"""The options of a job submission."""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Literal, TypedDict

from . import _values as values
from . import v0
from ._frameworks import trace_context

Prefer = Literal["spread", "pack", "same"]


class Submission(TypedDict, total=False):
    """Omitted options use the action's defaults."""

    retries: int | None
    capacity: Mapping[str, int] | None
    deadline: values.Duration | None
    stop_timeout: values.Duration | None
    scheduled_at: datetime | None
    delay: values.Delay | None
    expires_at: datetime | None
    priority: int | None
    where: str
    prefer: Prefer | None
    after: Sequence[str]
    when: Literal["success", "failure", "always"] | None
    unique_key: str
    unique_until: Literal["finished", "started"] | None
    unique_replace: bool
    """Debounces: replaces the waiting job that has `unique_key`, or queues one more if that has started."""
    delay_max: values.Delay | None
    """With `unique_replace`, the longest time from the first submission until the job is due."""
    idempotency_key: str
    trace: Mapping[str, str]
    """The W3C `traceparent` and `tracestate`. Defaults to those of OpenTelemetry's current span."""


def submission(action: str, parameters: Mapping[str, str] | None, options: Submission) -> v0.SubmitJobRequest:
    if unknown := options.keys() - Submission.__optional_keys__:
        raise TypeError(f"unknown job option {min(unknown)!r}")
    delay, delay_max, until = options.get("delay"), options.get("delay_max"), options.get("unique_until")
    trace = options["trace"] if "trace" in options else trace_context()
    return v0.SubmitJobRequest(
        action=action,
        parameters=values.parameters(parameters),
        encodings=values.encodings(parameters),
        retries=options.get("retries"),
        capacity_map=values.capacity(options.get("capacity")),
        deadline=values.duration(options.get("deadline")),
        stop_timeout=values.duration(options.get("stop_timeout")),
        scheduled_at=values.timestamp(options.get("scheduled_at")),
        delay=None if delay is None else values.delay(delay),
        expires_at=values.timestamp(options.get("expires_at")),
        priority=options.get("priority"),
        where=options.get("where"),
        prefer=options.get("prefer"),
        after=values.string_list(options.get("after", ())),
        when=options.get("when"),
        unique_key=options.get("unique_key"),
        # The default needs no feature level.
        unique_until=None if until == "finished" else until,
        unique_replace=options.get("unique_replace"),
        delay_max=None if delay_max is None else values.delay(delay_max),
        idempotency_key=options.get("idempotency_key"),
        traceparent=trace.get("traceparent"),
        tracestate=trace.get("tracestate"),
    )


def batch(action: str, parameters: Iterable[Mapping[str, str]], options: Submission) -> v0.SubmitJobsRequest:
    if options.get("unique_key"):
        raise ValueError("a shared unique_key would merge all jobs of the batch into one: use rpc.Jobs.SubmitJobs")
    shared: Submission = {"trace": trace_context(), **options, "idempotency_key": ""}
    jobs = [submission(action, each, shared) for each in parameters]
    return v0.SubmitJobsRequest(jobs=jobs, idempotency_key=options.get("idempotency_key"))
