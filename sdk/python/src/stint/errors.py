"""What can go wrong with a call: one class for each thing that a caller may do differently."""

from collections.abc import Mapping

from . import v0


class Error(Exception):
    """A call did not give what it was asked for."""


class Unreachable(Error):
    """No replica could carry out the call in time. Nothing was changed."""


class OutcomeUnknown(Error):
    """A change was sent and not answered. It may have been made, or may still be."""

    idempotency_key: str = ""
    """If the call has one, it is safe to repeat with this key."""


class Interrupted(Error):
    """A stream that cannot be resumed, such as a backup, broke off."""


class StillWaiting(Error, TimeoutError):
    """The job was not over in time."""

    job: v0.Job
    """As it was last seen."""


class JobFailed(Error):
    """The job has failed, was canceled or was lost, and nothing retries it. The message has its traceback."""

    job: v0.Job


class ResultElsewhere(Error):
    """The result is a file that this machine does not have; `job.result_reference` says where it is."""

    job: v0.Job


class Refused(Error):
    """A replica said no."""

    code: str = ""
    """The code of the API, such as `NO_SUCH_JOB`, or that of gRPC where there is none."""
    detail: Mapping[str, str] = {}
    retry_after: float | None = None
    """Seconds after which another try may succeed."""
    is_repetition: bool = False
    """An earlier attempt of this call was not answered, and may have been carried out."""


class InvalidParameters(Refused):
    """The request is wrong; `detail` may have `field` and `problem`."""


class NotAuthenticated(Refused):
    """There is no token, or an invalid one."""


class NotAuthorized(Refused):
    """The role of the token does not allow it."""


class NotFound(Refused):
    """Something is not there; `code` says what."""


class Conflict(Refused):
    """It cannot be done to what is there, such as canceling a job that is over."""


class Compacted(Refused):
    """Events that old are not kept; `detail["oldest"]` is the first index that is."""


class TooLarge(Refused):
    """The request is larger than a replica takes."""


class TooManyRequests(Refused):
    """The queue or a replica is full, or this client asks too much."""


class Unsupported(Refused):
    """The cluster is too old for this call."""
