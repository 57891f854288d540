"""What a status of gRPC means: a refusal, or an attempt without an answer."""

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
    # Codes of gRPC, where that of the API is none of the above.
    "NOT_FOUND": errors.NotFound,
    "OUT_OF_RANGE": errors.TooLarge,
    "UNIMPLEMENTED": errors.Unsupported,
}
UNCLEAR = {"UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "ABORTED"}
# Without our details these come from the transport, or from something in between.
OF_THE_TRANSPORT = {"UNKNOWN", "INTERNAL", "DATA_LOSS"}


class NoAnswer(Exception):
    """One attempt failed, and another replica may do better."""

    def __init__(self, reason: str, *, may_be_done: bool = False) -> None:
        super().__init__(reason)
        self.may_be_done = may_be_done


def meaning(error: grpc.RpcError) -> errors.Refused | NoAnswer:
    status = error.code().name
    message = error.details() or ("the replica does not know this call" if status == "UNIMPLEMENTED" else status)
    info, retry = error_details_pb2.ErrorInfo(), error_details_pb2.RetryInfo()
    trailers: Any = error.trailing_metadata() or ()
    for name, value in trailers:
        if name == "grpc-status-details-bin":
            for detail in status_pb2.Status.FromString(value).details:
                detail.Unpack(info)
                detail.Unpack(retry)

    if info.reason == "NO_LEADER":
        return NoAnswer(message, may_be_done=info.metadata.get("outcome") == "unknown")
    if status in UNCLEAR or (status in OF_THE_TRANSPORT and not info.reason):
        return NoAnswer(message, may_be_done=True)
    if status == "RESOURCE_EXHAUSTED" and not info.reason:
        info.reason = "TOO_LARGE"
    refusal = (REFUSALS.get(info.reason) or REFUSALS.get(status, errors.Refused))(message)
    refusal.code, refusal.detail = info.reason or status, dict(info.metadata)
    if retry.HasField("retry_delay"):
        refusal.retry_after = retry.retry_delay.ToTimedelta().total_seconds()
    return refusal
