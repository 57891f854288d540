"""Joins concurrent waits into a few streams.

A stream's ids are fixed, so the waits that arrive while one opens get the next one. Beyond `STREAMS_MAX`, that also
takes over the streams that are not much larger than itself, so an id is sent again only when its stream has grown.
"""

import math
import threading
import time
from collections import deque
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from copy import copy
from dataclasses import dataclass, field
from typing import Any

from . import _limits as limits
from . import errors, v0
from ._transport import Transport, resolve

# A requested id with its finished job, or with `None` if there is no such job.
Outcome = tuple[str, v0.Job | None]


@dataclass(eq=False)
class Waiter:
    group: "Group"
    outcome: Any


@dataclass(eq=False)
class Group:
    """The waits of one stream."""

    waiters: dict[str, list[Waiter]] = field(default_factory=dict)
    cancel: Callable[[], object] = lambda: None
    is_healthy: bool = False
    """Whether its last attempt has answered. Taking over another stream would restart that one's timeout."""
    abandoned_at: float = math.inf
    """When a caller first gave up on an id that the stream still waits for."""

    def on_open(self, cancel: Callable[[], object]) -> None:
        self.cancel = cancel

    def remove(self, id: str, waiter: Waiter) -> None:
        if waiter in (others := self.waiters.get(id, [])):
            others.remove(waiter)
            if not others:
                del self.waiters[id]
                self.abandoned_at = min(self.abandoned_at, time.monotonic())
        if not self.waiters:
            self.cancel()

    def move_to(self, other: "Group") -> None:
        for id, waiters in self.waiters.items():
            other.waiters.setdefault(id, []).extend(waiters)
            for waiter in waiters:
                waiter.group = other
        self.waiters.clear()


# Yields each message for a group's ids, or `None` after a failed attempt, until the caller has removed all ids.
OpenStream = Callable[[Group], AsyncGenerator[list[Outcome] | None, None]]


@dataclass
class Lane:
    """The waits of one token."""

    caller: object
    open_stream: OpenStream
    queued: deque[Group] = field(default_factory=deque)
    open: set[Group] = field(default_factory=set)
    opening: Group | None = None
    """The group whose stream has yet to answer or fail."""

    def group_with_space(self, ids: int) -> Group:
        if not self.queued or len(self.queued[-1].waiters) + ids > limits.WAIT_IDS_MAX:
            self.queued.append(Group())
        return self.queued[-1]


class SharedWaits:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._lock = threading.RLock()
        self._lanes: dict[object, Lane] = {}

    async def wait(self, id: str, seconds: float | None, open_stream: OpenStream) -> v0.Job | None:
        """Returns the last try of a job, or `None` if the caller must make its own request. Raises `TimeoutError`."""
        caller = self._transport.caller()
        with self._lock:
            lane = self._lanes.get(caller) or self._lanes.setdefault(caller, Lane(caller, open_stream))
            waiter = Waiter(lane.group_with_space(1), self._transport.future())
            waiter.group.waiters.setdefault(id, []).append(waiter)
            self._open_next(lane)
        try:
            job: v0.Job | None = await self._transport.outcome(waiter.outcome, seconds)
        except BaseException:
            with self._lock:
                waiter.group.remove(id, waiter)
            raise
        return job

    def _open_next(self, lane: Lane) -> None:
        if lane.queued and not lane.opening:
            # It stays in the queue until its work begins, so that the callers that have resumed together can join.
            group = lane.queued[0]
            self._transport.spawn(self._read(lane, group), lambda: self._on_end(lane, group))
            lane.opening = group

    async def _read(self, lane: Lane, group: Group) -> None:
        with self._lock:
            lane.queued.remove(group)
            if len(lane.open) >= limits.STREAMS_MAX:
                take_over(lane, group)
            lane.open.add(group)
        try:
            with suppress(errors.Refused, ValueError):
                async with aclosing(lane.open_stream(group)) as messages:
                    async for message in messages:
                        with self._lock:
                            self._on_message(lane, group, message)
                        if not group.waiters:
                            return
        except errors.Unreachable as error:
            with self._lock:
                for waiter in [each for waiters in group.waiters.values() for each in waiters]:
                    resolve(waiter.outcome, errors.Unreachable(*error.args))

    def _on_message(self, lane: Lane, group: Group, message: list[Outcome] | None) -> None:
        group.is_healthy = message is not None
        for id, job in message or ():
            for index, waiter in enumerate(group.waiters.pop(id, ())):
                resolve(waiter.outcome, copy(job) if index else job)
        # A job lends its place for as long as a stream has the id of a job that it has waited for.
        if group.is_healthy and group.waiters and time.monotonic() > group.abandoned_at + limits.ABANDONED:
            group.move_to(lane.group_with_space(len(group.waiters)))
        if lane.opening is group:
            lane.opening = None
        self._open_next(lane)

    def _on_end(self, lane: Lane, group: Group) -> None:
        with self._lock:
            for waiter in [each for waiters in group.waiters.values() for each in waiters]:
                resolve(waiter.outcome, None)
            lane.open.discard(group)
            if group in lane.queued:
                lane.queued.remove(group)
            if lane.opening is group:
                lane.opening = None
            self._open_next(lane)
            if not (lane.open or lane.queued):
                del self._lanes[lane.caller]


def take_over(lane: Lane, group: Group) -> None:
    for other in sorted((each for each in lane.open if each.is_healthy), key=lambda each: len(each.waiters)):
        own, more = len(group.waiters), len(other.waiters)
        if more > 2 * own or own + more > limits.WAIT_IDS_MAX:
            return
        other.move_to(group)
        other.cancel()
