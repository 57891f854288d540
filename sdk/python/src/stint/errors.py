"""The client's exceptions, with one class for each case that a caller may handle differently."""

from collections.abc import Mapping

from . import v0


class Error(Exception):
    """The base class of all errors from calls."""


class Unreachable(Error):
    """No replica could handle the call in time. Nothing was changed."""


class OutcomeUnknown(Error):
    """A write was sent but got no response. It may have been applied, or may still be."""

    idempotency_key: str = ""
    """The key with which the call is safe to retry, if it has one."""


class NotSubmitted(Error):
    """A job from `submit_on_commit` may have been meant for an earlier commit, and no later one came."""


class Interrupted(Error):
    """A stream that cannot be resumed, such as a backup, was interrupted."""


class StillWaiting(Error, TimeoutError):
    """The job did not finish within the timeout."""

    job: v0.Job
    """The job's last known state."""


class JobFailed(Error):
    """The job failed, was canceled or was lost, and will not be retried. The message includes its traceback."""

    job: v0.Job


class ResultElsewhere(Error):
    """The result is in a file that this host cannot read. `job.result_reference` has its location."""

    job: v0.Job


class Refused(Error):
    """A replica rejected the call."""

    code: str = ""
    """The API's error code, such as `NO_SUCH_JOB`, or the gRPC status code if there is none."""
    detail: Mapping[str, str] = {}
    retry_after: float | None = None
    """The number of seconds after which a retry may succeed."""
    is_repetition: bool = False
    """Whether an earlier attempt of this call got no response and may have been applied."""

    @property
    def message(self) -> str:
        """The API's error message."""
        return str(self)


class InvalidParameters(Refused):
    """The request is invalid. `detail` may contain `field` and `problem`."""


class NotAuthenticated(Refused):
    """The token is missing or invalid."""


class NotAuthorized(Refused):
    """The token's role does not allow the call."""


class NotFound(Refused):
    """An object does not exist. `code` identifies its type."""


class Conflict(Refused):
    """The call conflicts with the current state, such as canceling a finished job."""


class Compacted(Refused):
    """The requested events are no longer kept. `detail["oldest"]` is the oldest available index."""


class TooLarge(Refused):
    """The request exceeds the replica's size limit."""


class TooManyRequests(Refused):
    """The queue or the replica is full, or this client has exceeded its limits."""


class Unsupported(Refused):
    """The cluster is too old for this call."""


class MissingSubmitsWarning(UserWarning):
    """In a test, a job has submitted another one without `submits` or `children`."""


class ChangedArgumentWarning(UserWarning, TypeError):
    """An argument arrives changed. If a filter turns this into an error, the job is not submitted."""
