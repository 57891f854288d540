"""What may be asked twice: the only place that decides it. A change that is not known here is sent once."""

import copy
import uuid
from typing import Any

from google.protobuf.message import Message

from ._method import Request, Unary
from .v0 import rpc

# Changes whose repetition does nothing that the first would not have done.
HARMLESS = {
    rpc.ActionConfigs.PutActionConfig,
    rpc.Cluster.RemoveReplica,
    rpc.Cluster.TransferLeader,
    rpc.Crons.PauseCron,
    rpc.Crons.PutCron,
    rpc.Crons.ResumeCron,
    rpc.Declarations.Declare,
    rpc.Jobs.CancelJob,
    rpc.Jobs.DeleteJob,
    rpc.Queues.PauseQueue,
    rpc.Queues.ResumeQueue,
    rpc.Settings.ChangeSettings,
    rpc.Workers.DrainWorker,
    rpc.Workers.ResumeWorker,
    rpc.Workers.SetWorkerCapacity,
}


def is_safe(method: Unary[Any, Any], request: Message) -> bool:
    return method.is_read or method in HARMLESS or bool(key_of(request))


def key_of(request: Message) -> str:
    return getattr(request, "idempotency_key", "")


def with_key(request: Request) -> Request:
    """A copy, with a new idempotency key if it takes one and has none."""
    request = copy.deepcopy(request)
    if hasattr(request, "idempotency_key") and not request.idempotency_key:
        request.idempotency_key = str(uuid.uuid4())
    return request
