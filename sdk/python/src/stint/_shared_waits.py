"""Joins concurrent waits into one stream for each token, which is open for as long as there are any."""

import itertools
import threading
import time
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from dataclasses import dataclass, field
from typing import Any

from . import _limits as limits
from . import errors, v0
from ._attempt import Requests
from ._failure import AttemptFailed
from ._patience import Silence
from ._shared_submissions import SharedSubmissions
from ._transport import resolve
from .v0 import rpc

# The number of a wait, with its job's id if it begins and with `None` if it is given up.
Change = tuple[int, str | None]


@dataclass
class Waiter:
    id: str
    outcome: Any
    since: float = field(default_factory=time.monotonic)


@dataclass
class Lane:
    """The waits of one token, by their numbers. It is not used again after the last one."""

    caller: object
    waiters: dict[int, Waiter] = field(default_factory=dict)
    requests: Requests[Change] | None = None
    since: float = 0
    """The start of the timeout: that of the oldest wait, or the last message."""


class SharedWaits(SharedSubmissions):
    def _configure(self) -> None:
        super()._configure()
        self._waits_lock = threading.RLock()
        self._wait_numbers = itertools.count(1)
        self._wait_lanes: dict[object, Lane] = {}

    async def _wait_on_stream(self, id: str, seconds: float | None) -> v0.Job | None:
        """Returns the last try of a job, or `None` if the caller must make its own request. Raises `TimeoutError`."""
        caller, waiter = self._transport.caller(), Waiter(id, self._transport.future())
        with self._waits_lock:
            if not (lane := self._wait_lanes.get(caller)):
                lane = Lane(caller)
                self._transport.spawn(self._run_lane(lane), lambda: self._end_waits(lane, lane.waiters, None))
                self._wait_lanes[caller] = lane
            lane.waiters[number := next(self._wait_numbers)] = waiter
            if lane.requests:
                lane.requests.put((number, id))
        try:
            job: v0.Job | None = await self._transport.outcome(waiter.outcome, seconds)
        except BaseException:
            with self._waits_lock:
                if lane.requests:
                    lane.requests.put((number, None))
                self._end_waits(lane, [number], None)
            raise
        return job

    def _end_waits(self, lane: Lane, numbers: Iterable[int], value: object) -> None:
        with self._waits_lock:
            for number in list(numbers):
                if waiter := lane.waiters.pop(number, None):
                    resolve(waiter.outcome, value)
            if not lane.waiters and self._wait_lanes.get(lane.caller) is lane:
                del self._wait_lanes[lane.caller]
            if not lane.waiters and lane.requests:
                # The replica then ends the stream.
                lane.requests.close()

    async def _run_lane(self, lane: Lane) -> None:
        while True:
            with self._waits_lock:
                if not lane.waiters:
                    return
                lane.since = next(iter(lane.waiters.values())).since
            try:
                async with aclosing(self._lane_messages(lane)) as messages:
                    async for message in messages:
                        for ended in message.waits:
                            self._end_waits(lane, [ended.number], ended.job if ended.HasField("job") else None)
                        if not lane.waiters:
                            return
            except errors.Unreachable as error:
                # Later waits have time left.
                overdue = max(lane.since, time.monotonic() - self._timeout) + limits.BACKOFF_MIN
                with self._waits_lock:
                    for number in [number for number, each in lane.waiters.items() if each.since <= overdue]:
                        self._end_waits(lane, [number], errors.Unreachable(*error.args))
            except (errors.Refused, ValueError):
                return

    async def _lane_messages(self, lane: Lane) -> AsyncGenerator[v0.StreamWaitsResponse, None]:
        failover, silence = self._start_failover(lane.since + self._timeout - time.monotonic()), Silence()
        while True:
            with self._waits_lock:
                if not lane.waiters:
                    return
                lane.requests = Requests(encode, limits.WAIT_CHANGES_MAX, is_blocking=self._is_blocking)
                for number, waiter in lane.waiters.items():
                    lane.requests.put((number, waiter.id))
            since, failure = lane.since, AttemptFailed("the stream has ended early")
            stream = self._transport.stream(failover.replica, rpc.Waits.StreamWaits.path, lane.requests, None, silence)
            try:
                async with aclosing(stream):
                    async for message in stream:
                        lane.since = time.monotonic()
                        yield v0.StreamWaitsResponse.FromString(message)
            except AttemptFailed as error:
                failure = error
            if lane.since != since:
                self._record_response(failover)
                failover = self._start_failover()
            if lane.waiters:
                await self._transport.sleep(failover.advance(failure))


def encode(changes: list[Change]) -> bytes:
    add = [v0.NewWait(number=number, id=id) for number, id in changes if id]
    return v0.StreamWaitsRequest(add=add, remove=[number for number, id in changes if not id]).SerializeToString()
