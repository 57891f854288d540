"""Python client for stint, a distributed job scheduler. Start with `Client`, `AsyncClient` or `job`.

All logic is written once, as coroutines. `_calls` picks a replica and decides whether to retry, and `_jobs`, `_waits`,
`_crons` and `_watch` build on it. Concurrent calls meet in `_shared_submissions` and `_shared_waits`.
Only `_transport` distinguishes grpcio's blocking and asyncio APIs.
"""

from . import errors, v0
from ._client import AsyncClient, Client
from ._control import NoRetry, RetryAfter, Snooze
from ._function import Function, job
from ._handle import AsyncHandle, Handle, as_completed, as_completed_async, gather, gather_async
from ._hooks import Run, after_job, around_job, before_job, current_run, on_failure
from ._progress import progress
from ._waits import is_over
from ._workflow import ITEM, SCHEDULED_DATE, SCHEDULED_TIME, Step, Value, Workflow
from .v0 import rpc

__all__ = [
    "ITEM",
    "SCHEDULED_DATE",
    "SCHEDULED_TIME",
    "AsyncClient",
    "AsyncHandle",
    "Client",
    "Function",
    "Handle",
    "NoRetry",
    "RetryAfter",
    "Run",
    "Snooze",
    "Step",
    "Value",
    "Workflow",
    "after_job",
    "around_job",
    "as_completed",
    "as_completed_async",
    "before_job",
    "current_run",
    "errors",
    "gather",
    "gather_async",
    "is_over",
    "job",
    "on_failure",
    "progress",
    "rpc",
    "v0",
]
