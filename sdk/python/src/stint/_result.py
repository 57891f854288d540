"""Extracts the result or the failure of a finished job."""

import hashlib
from pathlib import Path

from . import errors, v0


def job_failed(job: v0.Job) -> errors.JobFailed:
    reason = job.result or job.end_detail or job.end_reason
    if not reason and job.attempts and job.attempts[-1].reason:
        # There is no traceback, for example because the worker's Python lacks this package.
        reason = f"{job.attempts[-1].reason}; see `stint job logs {job.id}`"
    message = f"job {job.id} ({job.action}) ended with status {job.status}"
    error = errors.JobFailed(f"{message}: {reason.rstrip()}" if reason else message)
    error.job = job
    return error


def read_referenced(job: v0.Job) -> bytes:
    """Reads a large result from the worker's file, if this host shares that file system."""
    reference = job.result_reference
    path = Path(reference.location)
    if not path.is_absolute():
        error = errors.ResultElsewhere(f"job {job.id}: its result is in {reference.location}")
        error.job = job
        raise error
    try:
        if path.stat().st_size == reference.bytes and path.is_file():
            data = path.read_bytes()
            if hashlib.sha256(data).hexdigest() == reference.sha256:
                return data
        reason = "the local file at that path has different contents"
    except OSError as cause:
        reason = f"it cannot be read here ({cause.strerror}); mount the worker's results_dir at the same path"
    error = errors.ResultElsewhere(f"job {job.id}: its result is in {path} on worker {job.worker_id}, and {reason}")
    error.job = job
    raise error
