"""Joins the submissions that arrive during one request into the next one. Each job of the batch has its own key.

A batch succeeds or fails as a whole. So only a success counts, and after anything else each call makes its own request
with the same key, which gives it its own error.
"""

import itertools
import math
import threading
import time
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from . import _limits as limits
from . import errors, v0
from ._calls import PROBE, Calls, outcome_unknown
from ._transport import resolve
from .v0 import rpc


@dataclass(eq=False)
class Submitting:
    """One call that submits a job."""

    request: v0.SubmitJobRequest
    end: float
    """When its timeout ends, by `time.monotonic`."""
    may_have_applied: bool = False
    outcome: Any = None


@dataclass
class Lane:
    """The calls of one token, for as long as it has a request in progress."""

    queued: dict[Submitting, None] = field(default_factory=dict)
    sent: set[Submitting] = field(default_factory=set)
    cancel: Callable[[], object] = lambda: None


class SharedSubmissions(Calls):
    def _configure(self) -> None:
        super()._configure()
        self._lanes: dict[object, Lane] = {}
        self._lanes_lock = threading.RLock()
        self._submitting_alone: set[Submitting] = set()
        self._quickest = math.inf
        self._distant_calls = itertools.count(1)

    def _submitting(self, request: v0.SubmitJobRequest) -> Submitting:
        self._follow_defaults()
        request.idempotency_key = request.idempotency_key or str(uuid.uuid4())
        return Submitting(request, time.monotonic() + self._timeout)

    async def _submit_alone(self, call: Submitting) -> v0.Job:
        started = time.monotonic()
        try:
            self._submitting_alone.add(call)
            timeout = self._timeout if call.outcome is None else max(call.end - started, limits.BACKOFF_MIN)
            job = await self._call(rpc.Jobs.SubmitJob, call.request, timeout, may_have_applied=call.may_have_applied)
        finally:
            self._submitting_alone.discard(call)
        self._quickest = min(self._quickest, time.monotonic() - started)
        return job

    async def _submit_shared(self, call: Submitting) -> v0.SubmittedJob | None:
        """Returns the new job, or `None` if the call must make its own request."""
        if (alone := len(self._submitting_alone)) < limits.ALONE_MIN:
            return None
        if call.request.unique_key or call.request.after or call.request.ByteSize() > limits.SHARED_REQUEST_BYTES_MAX:
            return None
        per_round_trip = min(self._quickest / limits.REQUEST_COST, limits.HOLDS_MAX) if self._quickest < math.inf else 0
        if alone < per_round_trip:
            if next(self._distant_calls) % limits.DISTANCE_CHECK_CALLS == 0:
                await self._ping()
            return None
        call.outcome, caller = self._transport.future(), self._transport.caller()
        with self._lanes_lock:
            if not (lane := self._lanes.get(caller)):
                self._start_batch(caller, lane := Lane())
                self._lanes[caller] = lane
            lane.queued[call] = None
        try:
            job: v0.SubmittedJob | None = await self._transport.outcome(call.outcome, None)
        except BaseException:
            with self._lanes_lock:
                lane.queued.pop(call, None)
                if lane.sent == {call}:
                    lane.cancel()
                lane.sent.discard(call)
            raise
        return job

    async def _ping(self) -> None:
        """Measures a round trip with a health check of the service "?", which a replica refuses at once."""
        transport, started = self._transport, time.monotonic()
        attempt = transport.start(self._start_failover().replica, PROBE, b"\n\x01?", self._quickest)
        try:
            await transport.wait(attempt, None)
            if isinstance(attempt.error(), errors.Refused):
                self._quickest = min(self._quickest, time.monotonic() - started)
        finally:
            await transport.end(attempt)

    def _start_batch(self, caller: object, lane: Lane) -> None:
        def start_next() -> None:
            with self._lanes_lock:
                for call in lane.sent:
                    resolve(call.outcome, None)
                lane.sent = set()
                if lane.queued:
                    self._start_batch(caller, lane)
                else:
                    self._lanes.pop(caller, None)

        lane.cancel = self._transport.spawn(self._send_batch(lane), start_next)

    async def _send_batch(self, lane: Lane) -> None:
        """Resolves the calls that need no request of their own."""
        with self._lanes_lock:
            calls = take(lane.queued)
            lane.sent = set(calls)
        if not calls:
            return
        for call in calls:
            call.may_have_applied = True
        request, started = v0.SubmitJobsRequest(jobs=[call.request for call in calls]), time.monotonic()
        try:
            timeout = max(calls[0].end - started, limits.BACKOFF_MIN)
            response = await self._call(rpc.Jobs.SubmitJobs, request, timeout, is_shared=True)
        except errors.Refused as refusal:
            for call in calls:
                call.may_have_applied = refusal.is_repetition
        except (errors.Error, ValueError) as error:
            for call in calls:
                call.may_have_applied = isinstance(error, errors.OutcomeUnknown)
                if time.monotonic() >= call.end:
                    resolve(call.outcome, own_error(call, error))
        else:
            self._quickest = min(self._quickest, time.monotonic() - started)
            for call, job in zip(calls, response.jobs, strict=False):
                # In a batch, `existing` also marks the repeat of a key.
                resolve(call.outcome, None if job.existing else job)


def take(queued: dict[Submitting, None]) -> list[Submitting]:
    """Removes and returns the oldest calls that fit in a request."""
    calls: list[Submitting] = []
    size = 0
    for call in queued:
        if len(calls) == limits.SHARED_JOBS_MAX or size >= limits.SHARED_BYTES_MAX:
            break
        calls.append(call)
        size += call.request.ByteSize()
    for call in calls:
        del queued[call]
    return calls


def own_error(call: Submitting, error: Exception) -> Exception:
    if isinstance(error, errors.OutcomeUnknown):
        return outcome_unknown(call.request, str(error).partition(": ")[2])
    return type(error)(*error.args)
