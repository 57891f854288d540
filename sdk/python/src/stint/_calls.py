"""Any call of the API, at whichever replica answers."""

import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from typing import Unpack

from google.protobuf.message import Message

from . import _limits as limits
from . import _repeat as repeat
from . import errors, v0
from ._failure import NoAnswer
from ._method import Answer, Request, Streaming, Unary
from ._search import Search
from ._settings import Options, Replica, replicas
from ._wire import Wire
from .v0 import rpc

# Which field of a request takes which field of the page before.
CURSORS = {"after": "next", "after_name": "next_name", "next": "next"}
# Replicas below these feature levels ignore these fields: they would delete another cron than the one named, or run
# a job anywhere.
FIELD_LEVELS = {
    "/stint.v0.Crons": {"name": 3, "paused": 3, "except": 3, "only": 3, "everywhere": 5},
    "/stint.v0.Jobs": {"where": 5, "prefer": 5},
    "/stint.v0.Workers": {"where": 5},
}


class Calls:
    _is_blocking = False

    def __init__(self, address: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        if unknown := options.keys() - Options.__optional_keys__:
            raise TypeError(f"a client has no option {min(unknown)!r}")
        self._timeout = options.get("timeout", limits.TIMEOUT)
        if not self._timeout > 0:
            raise ValueError(f"timeout is {self._timeout}, and must be above 0")
        self._replicas = replicas(address, options)
        self._last_good = self._replicas[0]
        self._wire = Wire(options, is_blocking=self._is_blocking)
        self._feature_level = 0

    async def close(self) -> None:
        """Closes all connections, also those of watches and followed output."""
        await self._wire.close()

    async def call(self, method: Unary[Request, Answer], request: Request, *, timeout: float | None = None) -> Answer:
        """Any call with one answer: `call(rpc.Queues.PauseQueue, v0.PauseQueueRequest(action="scan"))`."""
        levels = FIELD_LEVELS.get(method.path.rpartition("/")[0], {})
        for field, _ in request.ListFields():
            if levels.get(field.name, 0) > self._feature_level:
                await self._check_level(field.name, levels[field.name])
        request = repeat.with_key(request)
        body, is_safe = method.encode(request), repeat.is_safe(method, request)
        attempt_max = limits.DECLARE_MAX if method.path.startswith("/stint.v0.Declarations/") else limits.ATTEMPT_MAX
        search = self._search(timeout, is_change=not method.is_read)
        may_be_done = False
        while True:
            try:
                if not method.is_read and not (is_safe and search.replica.is_up):
                    await self._knock(search)
                # What cannot be asked again gets all the time there is.
                seconds = min(attempt_max, search.left()) if is_safe else search.left()
                answer = await self._wire.ask(search.replica, method.path, body, seconds)
                self._has_answered(search)
                return method.answer.FromString(answer)
            except errors.Refused as refusal:
                self._has_answered(search)
                refusal.is_repetition = may_be_done
                if not may_be_done or refusal.retry_after is None:
                    raise
                # "Not now" does not say what became of the attempt before.
                failure = NoAnswer(str(refusal))
            except NoAnswer as error:
                failure = error
            may_be_done |= failure.may_be_done and not method.is_read
            if may_be_done and not is_safe:
                raise outcome_unknown(request, f"{search.replica.address}: {failure}")
            try:
                await self._wire.sleep(search.go_on(failure))
            except errors.Unreachable as error:
                if may_be_done:
                    raise outcome_unknown(request, str(error)) from None
                raise

    async def pages(self, method: Unary[Request, Answer], request: Request) -> AsyncGenerator[Answer, None]:
        """All answers of a list or of a bulk operation, to the last. Some may be empty."""
        request = repeat.with_key(request)
        while True:
            page = await self.call(method, request)
            yield page
            if not getattr(page, "next", ""):
                return
            for field, cursor in CURSORS.items():
                if hasattr(request, field):
                    setattr(request, field, getattr(page, cursor))
            if hasattr(request, "start"):
                request.start = 0

    async def stream(self, method: Streaming[Request, Answer], request: Request) -> AsyncGenerator[Answer, None]:
        """Any call with many answers, such as a backup. Unlike `logs` and `watch` it is not resumed."""
        search, has_begun = self._search(), False
        while True:
            try:
                async with aclosing(self._wire.listen(search.replica, method.path, method.encode(request))) as answers:
                    async for answer in answers:
                        has_begun = True
                        yield method.answer.FromString(answer)
                return
            except NoAnswer as failure:
                if has_begun or not method.is_read:
                    raise errors.Interrupted(f"the answer broke off: {search.replica.address}: {failure}") from None
                await self._wire.sleep(search.go_on(failure))

    def _search(self, timeout: float | None = None, *, is_change: bool = False) -> Search:
        # A frozen replica can take all of a short timeout: the next call must not begin there again.
        first = self._last_good if self._last_good.is_up else min(self._replicas, key=lambda each: each.failed_at)
        timeout = self._timeout if timeout is None else timeout
        return Search(self._replicas, (is_change and self._toward_leader(timeout)) or first, timeout)

    def _toward_leader(self, timeout: float) -> Replica | None:
        """The leader, which saves a change a hop; while its address is not known, one that has not answered yet."""
        if not (leader := self._wire.leader):
            return None
        # Only a call that has time for a second attempt tries an address that may be dead.
        may_try, rested = timeout >= 2 * limits.ATTEMPT_MAX, time.monotonic() - limits.LEADER_AGAIN
        worth = [each for each in self._replicas if each.is_up or (may_try and each.failed_at < rested)]
        return next((each for id in (leader, None) for each in worth if each.id == id), None)

    def _has_answered(self, search: Search) -> None:
        search.replica.is_up = True
        self._last_good = search.replica

    async def _knock(self, search: Search) -> None:
        """grpcio does not say whether a failed call was sent. So a dead replica is found by a harmless one."""
        seconds = min(limits.ATTEMPT_MAX, search.left())
        try:
            with suppress(errors.Refused):
                await self._wire.ask(search.replica, "/grpc.health.v1.Health/Check", b"", seconds)
        except NoAnswer as failure:
            raise NoAnswer(str(failure), may_be_done=False) from None

    async def _check_level(self, field: str, level: int) -> None:
        status = await self.call(rpc.Cluster.GetClusterStatus, v0.GetClusterStatusRequest())
        self._feature_level = status.feature_level
        all_know = min((member.newest_feature_level for member in status.members), default=0)
        if max(status.feature_level, all_know) < level:
            refusal = errors.Unsupported(
                f"`{field}` needs feature level {level}, "
                f"and the cluster has {status.feature_level}: upgrade all of its replicas first"
            )
            refusal.code = "UNIMPLEMENTED"
            raise refusal


def outcome_unknown(request: Message, reason: str) -> errors.OutcomeUnknown:
    key = repeat.key_of(request)
    advice = f"repeat it with idempotency_key={key!r}" if key else "look before you repeat it"
    error = errors.OutcomeUnknown(f"it may or may not have been carried out, so {advice}: {reason}")
    error.idempotency_key = key
    return error
