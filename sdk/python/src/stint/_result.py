"""What a job that is over has left: its result, or why it failed."""

import hashlib
from pathlib import Path

from . import errors, v0


def failed(job: v0.Job) -> errors.JobFailed:
    reason = job.result or job.end_reason or (job.attempts[-1].reason if job.attempts else "")
    words = f"job {job.id} ({job.action}) ended with status {job.status}"
    error = errors.JobFailed(f"{words}: {reason.rstrip()}" if reason else words)
    error.job = job
    return error


def referenced(job: v0.Job) -> bytes:
    """A large result is a file of the worker, which this machine may share."""
    reference = job.result_reference
    path = Path(reference.location)
    try:
        if path.stat().st_size == reference.bytes and path.is_file():
            data = path.read_bytes()
            if hashlib.sha256(data).hexdigest() == reference.sha256:
                return data
        why = "the file of that name here has other contents"
    except OSError as cause:
        why = f"it cannot be read here ({cause.strerror}); mount the worker's results_dir at the same path"
    error = errors.ResultElsewhere(f"job {job.id}: its result is in {path} on worker {job.worker_id}, and {why}")
    error.job = job
    raise error
