"""Sends any API call, with retries and failover between replicas."""

import threading
import time
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing, suppress
from typing import Unpack

from google.protobuf.message import Message

from . import _limits as limits
from . import _retry as retry
from . import errors, v0
from ._attempt import Attempt
from ._failover import Failover
from ._failure import AttemptFailed
from ._method import Request, Response, Streaming, Unary
from ._patience import Hedging
from ._settings import Defaults, Options, Replica, is_job_without_cluster, replicas, warn_in_test_cluster, with_context
from ._transport import Transport

# Maps a request's cursor field to the field of the previous page that fills it.
CURSORS = {"after": "next", "after_name": "next_name", "next": "next"}
PROBE = "/grpc.health.v1.Health/Check"
# The encoded response of a replica that is not ready.
NOT_SERVING = b"\x08\x02"


class Calls:
    _is_blocking = False

    def __init__(self, address: str | Sequence[str] | None = None, **options: Unpack[Options]) -> None:
        if unknown := options.keys() - Options.__optional_keys__:
            raise TypeError(f"unknown client option {min(unknown)!r}")
        self._timeout = options.get("timeout", limits.TIMEOUT)
        if not self._timeout > 0:
            raise ValueError(f"timeout must be greater than 0, got {self._timeout}")
        self._address, self._options = address, options
        # A client that was created for a test cluster must not move on to a real one.
        self._follows_defaults = address is None and not options.get("context") and not Defaults.test_clusters
        self._holds = threading.Semaphore(limits.HOLDS_MAX)
        self._configure()

    def _configure(self) -> None:
        # Only calls fail without replicas, because a module may create a client that its jobs never use.
        self._replicas: list[Replica] = []
        options = self._options
        if not is_job_without_cluster(self._address, options):
            address, options = with_context(self._address, options)
            self._replicas = replicas(address, options)
        self._last_good: Replica | None = None
        self._hedging = Hedging()
        self._transport = Transport(options, is_blocking=self._is_blocking)
        self._defaults_version = Defaults.version

    def _follow_defaults(self) -> None:
        """Lets a client that was created at import use a test cluster, and the token of each job in turn."""
        if self._follows_defaults and self._defaults_version != Defaults.version and not self._transport.is_closed:
            self._configure()

    async def close(self) -> None:
        """Closes all connections, including those of watches and log streams."""
        await self._transport.close()

    async def call(
        self, method: Unary[Request, Response], request: Request, *, timeout: float | None = None
    ) -> Response:
        """Makes any unary call, such as `call(rpc.Queues.PauseQueue, v0.PauseQueueRequest(action="scan"))`."""
        return await self._call(method, request, timeout)

    async def _call(
        self,
        method: Unary[Request, Response],
        request: Request,
        timeout: float | None,
        *,
        may_have_applied: bool = False,
        is_shared: bool = False,
    ) -> Response:
        """A request that `is_shared` by several calls ends at any refusal, which may concern only one of them."""
        self._follow_defaults()
        self._check_submissions(request)
        request = retry.with_key(request)
        is_keyed = method.is_keyed and bool(getattr(request, "idempotency_key", ""))
        body, is_safe = method.encode(request), method.is_idempotent or is_keyed
        attempt_timeout = (
            limits.DECLARE_TIMEOUT if method.path.startswith("/stint.v0.Declarations/") else limits.ATTEMPT_TIMEOUT
        )
        failover = self._start_failover(timeout, is_write=not method.is_read)
        # A late copy of any other write could undo a later call.
        may_copy = method.is_read or is_keyed
        held = retry.held_seconds(request) if may_copy else None
        while True:
            try:
                is_trusted = is_safe and failover.replica.is_up and (may_copy or self._hedging.is_busy())
                if not (method.is_read or is_trusted):
                    await self._probe(failover)
                # A call that cannot be retried gets all of the remaining time.
                seconds = min(attempt_timeout + (held or 0), failover.remaining()) if is_safe else failover.remaining()
                response = await self._race(failover, method.path, body, seconds, held, is_write=not method.is_read)
                self._record_response(failover)
                return method.answer.FromString(response)
            except errors.Refused as refusal:
                self._record_response(failover)
                may_have_applied |= failover.may_other_have_applied
                refusal.is_repetition = may_have_applied
                if is_shared or not may_have_applied or refusal.retry_after is None:
                    raise
                # A temporary refusal does not reveal whether the earlier attempt was applied.
                failure = AttemptFailed(str(refusal))
            except AttemptFailed as error:
                failure = error
            may_have_applied |= failover.may_other_have_applied or (failure.may_have_applied and not method.is_read)
            if may_have_applied and not is_safe:
                raise outcome_unknown(request, f"{failover.replica.address}: {failure}")
            try:
                await self._transport.sleep(failover.advance(failure))
            except errors.Unreachable as error:
                if may_have_applied:
                    raise outcome_unknown(request, str(error)) from None
                raise

    async def pages(self, method: Unary[Request, Response], request: Request) -> AsyncGenerator[Response, None]:
        """Yields every page of a list or bulk operation. Some pages may be empty."""
        request = retry.with_key(request)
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

    async def stream(self, method: Streaming[Request, Response], request: Request) -> AsyncGenerator[Response, None]:
        """Makes any streaming call, such as a backup. Unlike `logs` and `watch`, it is not resumed after an error."""
        failover, has_started = self._start_failover(), False
        while True:
            try:
                async with aclosing(
                    self._transport.stream(failover.replica, method.path, method.encode(request))
                ) as responses:
                    async for response in responses:
                        has_started = True
                        yield method.answer.FromString(response)
                return
            except AttemptFailed as failure:
                if has_started or not method.is_read:
                    raise errors.Interrupted(f"stream interrupted: {failover.replica.address}: {failure}") from None
                await self._transport.sleep(failover.advance(failure))

    def _start_failover(self, timeout: float | None = None, *, is_write: bool = False) -> Failover:
        self._follow_defaults()
        self._check_has_cluster("ACTION")
        first = self._last_good
        if not (first and first.is_up):
            # A frozen replica can use up a short timeout, so the next call must not start there again.
            first = min(self._replicas, key=lambda each: each.failed_at)
        timeout = self._timeout if timeout is None else timeout
        return Failover(self._replicas, (is_write and self._leader_candidate(timeout)) or first, timeout)

    def _leader_candidate(self, timeout: float) -> Replica | None:
        """Returns the leader, which saves a write one hop. Until it is identified, returns an unidentified replica."""
        if not (leader := self._transport.leader):
            return None
        # Try an address that may be dead only if the call has time for a second attempt.
        may_probe, failed_before = timeout >= 2 * limits.ATTEMPT_TIMEOUT, time.monotonic() - limits.LEADER_PROBE_BACKOFF
        candidates = [each for each in self._replicas if each.is_up or (may_probe and each.failed_at < failed_before)]
        return next((each for id in (leader, None) for each in candidates if each.id == id), None)

    def _record_response(self, failover: Failover) -> None:
        failover.replica.is_up = True
        self._last_good = failover.replica

    async def _probe(self, failover: Failover) -> None:
        """Detects a silent or unready replica first, because grpcio does not say whether a failed call was sent."""
        seconds = min(limits.ATTEMPT_TIMEOUT, failover.remaining())
        try:
            with suppress(errors.Refused):
                status = await self._race(failover, PROBE, b"", seconds, 0)
                if status == NOT_SERVING and failover.has_untried_replica():
                    raise AttemptFailed("not ready")
        except AttemptFailed as failure:
            raise AttemptFailed(str(failure), may_have_applied=False) from None

    async def _race(
        self,
        failover: Failover,
        path: str,
        request: bytes,
        seconds: float,
        held: float | None,
        *,
        is_write: bool = False,
    ) -> bytes:
        """Makes an attempt. If it is overdue after `held` seconds, the first answer of it and of a copy counts."""
        transport, hedging, started = self._transport, self._hedging, time.monotonic()
        if held is not None and self._is_blocking and failover.replica.is_up and hedging.expects_quick_answer():
            hedging.was_quick = False
            timeout = min(seconds, held + hedging.delay(request))
            response = await transport.call(failover.replica, path, request, timeout)
            hedging.record(time.monotonic() - started, is_typical=held == 0, is_copy=False)
            return response
        attempts = [winner := (first := transport.start(failover.replica, path, request, seconds))]
        try:
            if held is not None and not await transport.wait(first, held + hedging.delay(request)):
                while not hedging.spend() and not await transport.wait(first, limits.HEDGE_POLL_INTERVAL):
                    pass
                for replica in failover.others():
                    if first.future.done():
                        break
                    if is_write and not replica.is_up and not await self._responds(replica, first, seconds):
                        continue
                    attempts.append(copy := transport.start(replica, path, request, first.time_left(seconds)))
                    await self._wait_for_either(copy, first)
                    if copy.is_answered() and not first.is_answered():
                        failover.switch_to((winner := copy).replica)
                        break
            await transport.wait(winner, None)
            if winner.is_answered():
                hedging.record(time.monotonic() - winner.started, is_typical=held == 0, is_copy=winner is not first)
            return await transport.result(winner)
        finally:
            if is_write and any(each.may_have_applied() for each in attempts if each is not winner):
                failover.may_other_have_applied = True
            for attempt in attempts:
                await transport.end(attempt)

    async def _responds(self, replica: Replica, first: Attempt, seconds: float) -> bool:
        """Probes a replica before it gets the copy of a write. Returns false as soon as the first attempt has ended."""
        probe = self._transport.start(replica, PROBE, b"", first.time_left(seconds))
        try:
            await self._wait_for_either(probe, first)
            if first.future.done() or not probe.is_answered():
                return False
            return probe.error() is not None or probe.future.result() != NOT_SERVING
        finally:
            await self._transport.end(probe)

    async def _wait_for_either(self, attempt: Attempt, other: Attempt) -> None:
        while not (await self._transport.wait(attempt, limits.HEDGE_POLL_INTERVAL) or other.future.done()):
            pass

    def _check_submissions(self, request: Message) -> None:
        """Reports a job that submits although its action does not allow that."""
        jobs = request.jobs if isinstance(request, v0.SubmitJobsRequest) else [request]
        for action in {job.action for job in jobs if isinstance(job, v0.SubmitJobRequest)}:
            self._check_has_cluster(action)
            if self._follows_defaults and not (self._options.get("token") or self._options.get("token_file")):
                warn_in_test_cluster(action)

    def _check_has_cluster(self, action: str) -> None:
        if not self._replicas:
            raise errors.Unreachable(
                f'a job uses no saved context or default address: set submits = ["{action}"] on its action for '
                "independent jobs, or children = true for jobs that it waits for, or pass an address and a token"
            )


def outcome_unknown(request: Message, reason: str) -> errors.OutcomeUnknown:
    key = retry.key_of(request)
    advice = f"retry with idempotency_key={key!r}" if key else "check the result before you retry"
    error = errors.OutcomeUnknown(f"the call may or may not have been applied, so {advice}: {reason}")
    error.idempotency_key = key
    return error
