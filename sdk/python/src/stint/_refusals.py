"""Refuses submissions as a cluster would, for callers that have no cluster or cannot ask it yet."""

import re

from . import _limits as limits
from . import errors, v0
from ._signature import variable_name


def check_submission(request: v0.SubmitJobRequest, *, is_large: bool) -> None:
    """`is_large` is the action's `large_values`."""
    entries = request.parameters.entries
    for name, value in entries.items():
        is_long = len(f"{variable_name(name)}={value}".encode()) >= limits.VARIABLE_BYTES_MAX
        if "\0" in value or (is_long and not is_large):
            raise invalid(f"parameter {name!r} does not fit in an environment variable: at most 128 KiB, and no NUL")
    total = sum(
        len(f"{name}{value}".encode()) for name, value in [*entries.items(), *request.encodings.entries.items()]
    )
    sizes = [
        (
            "the size of parameters",
            total,
            limits.LARGE_PARAMETERS_BYTES_MAX if is_large else limits.PARAMETERS_BYTES_MAX,
        ),
        ("the size of unique_key", len(request.unique_key.encode()), limits.UNIQUE_KEY_BYTES_MAX),
        ("the size of idempotency_key", len(request.idempotency_key), limits.IDEMPOTENCY_KEY_BYTES_MAX),
        ("priority", request.priority, limits.PRIORITY_MAX),
        ("retries", request.retries, limits.RETRIES_MAX),
    ]
    for name, size, limit in sizes:
        if size > limit:
            raise invalid(f"{name} must be at most {limit}, got {size}")
    if not re.fullmatch(r"[!-~]*", request.idempotency_key):
        raise invalid(f"idempotency_key must consist of visible ASCII characters, got {request.idempotency_key!r}")
    if request.delay and request.HasField("scheduled_at"):
        raise invalid("delay cannot be combined with scheduled_at")
    if request.unique_until not in ("", "started"):
        raise invalid(f'unique_until must be "finished" or "started", got {request.unique_until!r}')
    if request.unique_until and not request.unique_key:
        raise invalid("unique_until needs a unique_key")
    if request.unique_replace and (not request.unique_key or request.unique_until or request.after):
        raise invalid("unique_replace needs a unique_key, and cannot be combined with unique_until or after")
    if request.delay_max and not request.unique_replace:
        raise invalid("delay_max needs unique_replace")


def check_batch(request: v0.SubmitJobsRequest, *, is_large: bool) -> None:
    if (size := request.ByteSize()) > limits.BATCH_BYTES_MAX:
        raise refusal(errors.TooLarge, "TOO_LARGE", f"a batch has at most {limits.BATCH_BYTES_MAX} bytes, got {size}")
    if len(request.jobs) > limits.BATCH_JOBS_MAX:
        raise invalid(f"a batch has at most {limits.BATCH_JOBS_MAX} jobs, got {len(request.jobs)}")
    for job in request.jobs:
        check_submission(job, is_large=is_large)


def invalid(message: str) -> errors.Refused:
    return refusal(errors.InvalidParameters, "INVALID_PARAMETERS", message)


def refusal(kind: type[errors.Refused], code: str, message: str) -> errors.Refused:
    error = kind(message)
    error.code = code
    return error
