"""Classifies a gRPC error as a refusal, or as a failed attempt that may be retried."""

from typing import Any

import grpc
from google.rpc import error_details_pb2, status_pb2

from . import errors

REFUSALS: dict[str, type[errors.Refused]] = {
    "INVALID_PARAMETERS": errors.InvalidParameters,
    "NOT_AUTHENTICATED": errors.NotAuthenticated,
    "NOT_AUTHORIZED": errors.NotAuthorized,
    "CONFLICT": errors.Conflict,
    "COMPACTED": errors.Compacted,
    "TOO_LARGE": errors.TooLarge,
    "TOO_MANY_REQUESTS": errors.TooManyRequests,
    # gRPC status codes, used when the API's error code is none of the above.
    "NOT_FOUND": errors.NotFound,
    "OUT_OF_RANGE": errors.TooLarge,
    "UNIMPLEMENTED": errors.Unsupported,
}
AMBIGUOUS_CODES = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "ABORTED"}
# Without stint's error details, these codes come from the transport or a proxy.
TRANSPORT_CODES = {"UNKNOWN", "INTERNAL", "DATA_LOSS"}


class AttemptFailed(Exception):
    """One attempt failed, but another replica may succeed."""

    def __init__(self, reason: str, *, may_have_applied: bool = False) -> None:
        super().__init__(reason)
        self.may_have_applied = may_have_applied


def classify(error: grpc.RpcError) -> errors.Refused | AttemptFailed:
    status = error.code().name
    message = error.details() or ("the replica does not support this call" if status == "UNIMPLEMENTED" else status)
    info, retry = error_details_pb2.ErrorInfo(), error_details_pb2.RetryInfo()
    trailers: Any = error.trailing_metadata() or ()
    for name, value in trailers:
        if name == "grpc-status-details-bin":
            for detail in status_pb2.Status.FromString(value).details:
                detail.Unpack(info)
                detail.Unpack(retry)

    if info.reason == "NO_LEADER":
        return AttemptFailed(message, may_have_applied=info.metadata.get("outcome") == "unknown")
    if status in AMBIGUOUS_CODES or (status in TRANSPORT_CODES and not info.reason):
        return AttemptFailed(message, may_have_applied=True)
    if status == "RESOURCE_EXHAUSTED" and not info.reason:
        info.reason = "TOO_LARGE"
    refusal = (REFUSALS.get(info.reason) or REFUSALS.get(status, errors.Refused))(message)
    refusal.code, refusal.detail = info.reason or status, dict(info.metadata)
    if retry.HasField("retry_delay"):
        refusal.retry_after = retry.retry_delay.ToTimedelta().total_seconds()
    return refusal
