"""Client methods that wait for jobs."""

import asyncio
import math
import re
import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing, suppress
from typing import Unpack

from . import _limits as limits
from . import errors, v0
from ._failure import AttemptFailed
from ._patience import Silence
from ._result import job_failed, read_referenced
from ._settings import Replica
from ._shared_waits import SharedWaits
from ._submission import Submission, submission
from .v0 import rpc

FULL_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
# A requested id with its finished job, or with `None` if there is no such job.
Outcome = tuple[str, v0.Job | None]


def is_over(job: v0.Job) -> bool:
    """Returns whether a job has finished, so that only deletion or a manual retry can still change it."""
    return job.HasField("finished_at")


class Deadline:
    def __init__(self, timeout: float | None) -> None:
        if not isinstance(timeout, int | float | None):
            raise TypeError(f"timeout must be a number of seconds or None, got {timeout!r}")
        self.timeout = timeout
        self._end = math.inf if timeout is None else time.monotonic() + timeout

    def remaining(self) -> float:
        return max(0, self._end - time.monotonic())

    def exceeded(self, job: v0.Job, others: int = 0) -> errors.StillWaiting:
        message = f"job {job.id}: still {job.status or 'unfinished'} after {self.timeout} s"
        error = errors.StillWaiting(f"{message}, and {others} more have not finished" if others else message)
        error.job = job
        return error


class Waits(SharedWaits):
    def _configure(self) -> None:
        super()._configure()
        self._waiting_alone: set[Deadline] = set()

    async def submit_and_wait(
        self,
        action: str,
        parameters: Mapping[str, str] | None = None,
        *,
        timeout: float | None = None,
        follow_retries: bool = True,
        **options: Unpack[Submission],
    ) -> v0.Job:
        """Combines `submit` and `wait`. A short job takes one request, or concurrent ones share two."""
        deadline, request = Deadline(timeout), submission(action, parameters, options)
        call = self._submitting(request)
        if follow_retries and (shared := await self._submit_shared(call)):
            return await self._wait(shared.id, deadline, follow_retries, is_of_batch=True)
        request.follow_retries = follow_retries
        if is_held := self._holds.acquire(blocking=False):
            request.wait = f"{int(min(limits.SUBMIT_HOLD, self._timeout / 4, deadline.remaining()) * 1000)}ms"
        try:
            job = await self._submit_alone(call)
        finally:
            if is_held:
                self._holds.release()
        if is_over(job):
            return job
        finished = await self._wait(job.id, deadline, follow_retries)
        finished.existing = job.existing
        return finished

    async def wait(self, id: str, *, timeout: float | None = None, follow_retries: bool = True) -> v0.Job:
        """Waits for the job and its retries, and returns the last try. Check its `status`.

        Without `follow_retries`, it waits only for the try with this id.
        Raises `StillWaiting` after `timeout` seconds. With a timeout, it keeps waiting during a cluster outage.
        """
        return await self._wait(id, Deadline(timeout), follow_retries)

    async def _wait(self, id: str, deadline: Deadline, follow_retries: bool, *, is_of_batch: bool = False) -> v0.Job:
        self._follow_defaults()
        is_crowded = is_of_batch or len(self._waiting_alone) >= limits.ALONE_MIN
        may_share = is_crowded and follow_retries and deadline.remaining() and FULL_ID.fullmatch(id)
        if may_share and (job := await self._wait_shared(id, deadline)):
            return job
        try:
            self._waiting_alone.add(deadline)
            return await self._wait_alone(id, deadline, follow_retries)
        finally:
            self._waiting_alone.discard(deadline)

    async def _wait_shared(self, id: str, deadline: Deadline) -> v0.Job | None:
        while seconds := deadline.remaining():
            try:
                return await self._wait_on_stream(id, None if seconds == math.inf else seconds)
            except TimeoutError:
                break
            except errors.Unreachable:
                if deadline.timeout is None:
                    raise
                await self._transport.sleep(limits.BACKOFF_MIN)
        if is_over(job := await self._last_known(id, follow_retries=True)):
            return job
        raise deadline.exceeded(job)

    async def _wait_alone(self, id: str, deadline: Deadline, follow_retries: bool) -> v0.Job:
        pause = limits.BACKOFF_MIN
        try:
            # Even with no time left, a slow replica gets a chance to report a job that has finished.
            seconds = min(max(deadline.remaining(), limits.ATTEMPT_TIMEOUT), self._timeout)
            job, was_held = await self._get_when_finished(id, follow_retries, deadline, seconds)
        except errors.Unreachable:
            if deadline.remaining() or not deadline.timeout:
                raise
            raise deadline.exceeded(v0.Job(id=id)) from None
        while not is_over(job):
            if not was_held:
                await self._transport.sleep(min(pause, deadline.remaining()))
                pause = min(pause * 1.5, limits.BACKOFF_MAX)
            if not deadline.remaining():
                raise deadline.exceeded(job)
            try:
                seconds = min(max(deadline.remaining(), limits.BACKOFF_MAX), self._timeout)
                job, was_held = await self._get_when_finished(id, follow_retries, deadline, seconds)
            except errors.Unreachable:
                if deadline.timeout is None:
                    raise
                if not deadline.remaining():
                    raise deadline.exceeded(job) from None
                await self._transport.sleep(limits.BACKOFF_MIN)
        return job

    async def wait_all(
        self, ids: Iterable[str], *, timeout: float | None = None, follow_retries: bool = True
    ) -> AsyncGenerator[tuple[str, v0.Job], None]:
        """Yields each of these full ids once with its job, in the order in which they finish. Otherwise like `wait`."""
        if isinstance(ids, str):
            raise TypeError("wait_all takes a list of ids: use wait for a single job")
        async with aclosing(self._outcomes(ids, Deadline(timeout), follow_retries)) as outcomes:
            async for id, job in outcomes:
                if job is None:
                    error = errors.NotFound(f"job {id} does not exist")
                    error.code = "NO_SUCH_JOB"
                    raise error
                yield id, job

    async def result(self, id: str, *, timeout: float | None = None) -> bytes:
        """Waits for the job and its retries, and returns what it wrote to `STINT_RESULT`. Raises `JobFailed`."""
        return await self._result_of(await self.wait(id, timeout=timeout))

    async def _result_of(self, job: v0.Job) -> bytes:
        if job.status != "done":
            raise job_failed(job)
        if not job.HasField("result_reference"):
            return job.result.encode()
        return read_referenced(job) if self._is_blocking else await asyncio.to_thread(read_referenced, job)

    async def _get_when_finished(
        self, id: str, follow_retries: bool, deadline: Deadline, timeout: float
    ) -> tuple[v0.Job, bool]:
        """Returns the job, and whether the replica held the call for the whole time that it was asked to."""
        request = v0.GetJobRequest(id=id, follow_retries=follow_retries)
        milliseconds = math.ceil(min(limits.HOLD, deadline.remaining()) * 1000)
        if milliseconds and self._holds.acquire(blocking=False):
            started, seconds = time.monotonic(), milliseconds / 1000
            try:
                request.wait = f"{milliseconds}ms"
                job = await self.call(rpc.Jobs.GetJob, request, timeout=timeout + seconds)
                return job, seconds >= limits.BACKOFF_MAX and time.monotonic() - started >= seconds
            finally:
                self._holds.release()
        return await self.call(rpc.Jobs.GetJob, request, timeout=timeout), False

    async def _outcomes(
        self, ids: Iterable[str], deadline: Deadline, follow_retries: bool
    ) -> AsyncGenerator[Outcome, None]:
        pending = dict.fromkeys(ids)
        failover, silence = self._start_failover(), Silence()
        while ids := list(pending)[: limits.WAIT_IDS_MAX]:
            has_answered, failure = False, None
            is_last_try = not deadline.remaining()
            messages = self._stream(failover.replica, ids, deadline, follow_retries, silence)
            try:
                async with aclosing(messages):
                    async for outcomes in messages:
                        has_answered = True
                        for id, job in outcomes:
                            if pending.pop(id, False) is None:
                                yield id, job
                        if is_last_try and not outcomes:
                            break
            except AttemptFailed as error:
                failure = error
            except errors.TooManyRequests as error:
                await self._transport.sleep(min(error.retry_after or limits.BACKOFF_MAX, deadline.remaining()))
                has_answered = True
            if pending and not deadline.remaining() and (has_answered or is_last_try):
                raise deadline.exceeded(await self._last_known(next(iter(pending)), follow_retries), len(pending) - 1)
            if has_answered:
                self._record_response(failover)
                failover = self._start_failover()
            if failure and pending:
                try:
                    await self._transport.sleep(failover.advance(failure))
                except errors.Unreachable:
                    if deadline.timeout is None:
                        raise
                    await self._transport.sleep(min(limits.BACKOFF_MAX, deadline.remaining()))
                    failover = self._start_failover()

    async def _stream(
        self, replica: Replica, ids: list[str], deadline: Deadline, follow_retries: bool, silence: Silence
    ) -> AsyncGenerator[list[Outcome], None]:
        request = v0.WaitJobsRequest(ids=ids, follow_retries=follow_retries)
        # Even with no time left, the replica gets a chance to report the jobs that have already finished.
        seconds = None if deadline.remaining() == math.inf else deadline.remaining() or limits.BACKOFF_MAX
        stream = self._transport.stream(replica, rpc.Waits.WaitJobs.path, request.SerializeToString(), seconds, silence)
        async with aclosing(stream):
            async for message in stream:
                waited = v0.WaitJobsResponse.FromString(message).jobs
                yield [(each.id, each.job if each.HasField("job") else None) for each in waited]

    async def _last_known(self, id: str, follow_retries: bool) -> v0.Job:
        with suppress(errors.Error):
            request = v0.GetJobRequest(id=id, follow_retries=follow_retries)
            return await self.call(rpc.Jobs.GetJob, request, timeout=limits.BACKOFF_MAX)
        return v0.Job(id=id)
