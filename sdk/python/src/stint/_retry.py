"""Decides which calls are safe to retry. Any write that is not listed here and has no key is sent only once."""

import copy
import uuid
from typing import Any

from google.protobuf.message import Message

from ._method import Request, Unary
from .v0 import rpc

# Writes for which a second attempt has no additional effect.
IDEMPOTENT = {
    rpc.ActionConfigs.PutActionConfig,
    rpc.Cluster.RemoveReplica,
    rpc.Cluster.TransferLeader,
    rpc.Crons.CancelBackfill,
    rpc.Crons.PauseCron,
    rpc.Crons.PutCron,
    rpc.Crons.ResumeCron,
    rpc.Declarations.Declare,
    rpc.Failures.DismissJob,
    rpc.Jobs.CancelJob,
    rpc.Jobs.DeleteJob,
    rpc.Queues.PauseQueue,
    rpc.Queues.ResumeQueue,
    rpc.Settings.ChangeSettings,
    rpc.Workers.DrainWorker,
    rpc.Workers.ReadmitWorkers,
    rpc.Workers.ResumeWorker,
    rpc.Workers.SetWorkerCapacity,
}


def is_safe(method: Unary[Any, Any], request: Message) -> bool:
    return method.is_read or method in IDEMPOTENT or bool(key_of(request))


def key_of(request: Message) -> str:
    return getattr(request, "idempotency_key", "")


def with_key(request: Request) -> Request:
    """Returns a copy of the request, with a generated idempotency key if it supports one and has none."""
    request = copy.deepcopy(request)
    if hasattr(request, "idempotency_key") and not request.idempotency_key:
        request.idempotency_key = str(uuid.uuid4())
    return request
