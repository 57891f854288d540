"""Jobs: submitting, finding, waiting for them, and their output."""

import asyncio
import math
import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from datetime import datetime
from typing import Unpack

from . import _limits as limits
from . import _values as values
from . import errors, v0
from ._calls import Calls
from ._failure import NoAnswer
from ._result import failed, referenced
from ._submission import Submission, submission
from .v0 import rpc

ENDED = {"done", "error", "cancel", "deleted"}
LOST = {"worker_dead", "worker_shutdown"}


def is_over(job: v0.Job) -> bool:
    """Whether a job that was read has ended. In a watch, whose jobs have no `wait_reason`, go by the event's kind."""
    return not job.children_left and (job.status in ENDED or (job.status in LOST and not job.wait_reason))


class Jobs(Calls):
    async def submit(
        self, action: str, parameters: Mapping[str, str] | None = None, **options: Unpack[Submission]
    ) -> v0.Job:
        """Creates one job, however often the request has to be sent. What is left out comes from the action."""
        return await self.call(rpc.Jobs.SubmitJob, submission(action, parameters, options))

    async def submit_all(
        self, action: str, parameters: Iterable[Mapping[str, str]], **options: Unpack[Submission]
    ) -> list[str]:
        """Creates a job for each set of parameters, all or none, and returns their ids. At most 10,000."""
        if options.get("unique_key"):
            raise ValueError("with one unique_key all jobs of a batch would be the same job: use rpc.Jobs.SubmitJobs")
        key = options.pop("idempotency_key", "")
        jobs = [submission(action, each, options) for each in parameters]
        if not jobs:
            return []
        answer = await self.call(rpc.Jobs.SubmitJobs, v0.SubmitJobsRequest(jobs=jobs, idempotency_key=key))
        return [job.id for job in answer.jobs]

    async def job(self, id: str) -> v0.Job:
        """The job as it is now."""
        return await self.call(rpc.Jobs.GetJob, v0.GetJobRequest(id=id))

    async def jobs(
        self,
        *,
        action: str = "",
        status: str | Iterable[str] = (),
        text: str = "",
        parent: str = "",
        failed: bool = False,
        since: datetime | None = None,
        until: datetime | None = None,
        oldest_first: bool = False,
    ) -> AsyncGenerator[v0.Job, None]:
        """All jobs that match, the most recently scheduled first. `pages` takes the other filters."""
        request = v0.ListJobsRequest(
            action=action,
            status=",".join(values.words(status)),
            text=text,
            parent=parent,
            failed=failed,
            since=values.moment(since),
            until=values.moment(until),
            order="oldest" if oldest_first else "newest",
            limit=0,
        )
        async with aclosing(self.pages(rpc.Jobs.ListJobs, request)) as pages:
            async for page in pages:
                for job in page.jobs:
                    yield job

    async def cancel(self, id: str) -> None:
        """Cancels a job. Raises `Conflict` if it is over."""
        try:
            await self.call(rpc.Jobs.CancelJob, v0.CancelJobRequest(id=id))
        except errors.Conflict as refusal:
            # That it is over may be the doing of an attempt whose answer was lost.
            if not refusal.is_repetition or (await self.job(id)).status != "cancel":
                raise

    async def delete(self, id: str) -> None:
        """Cancels a job if it is not over, and removes it with its output."""
        try:
            await self.call(rpc.Jobs.DeleteJob, v0.DeleteJobRequest(id=id))
        except errors.NotFound as refusal:
            if not refusal.is_repetition:
                raise

    async def retry(self, id: str, *, idempotency_key: str = "") -> v0.Job:
        """Runs a finished job again, and returns the new job."""
        return await self.call(rpc.Jobs.RetryJob, v0.RetryJobRequest(id=id, idempotency_key=idempotency_key))

    async def wait(self, id: str, *, timeout: float | None = None, follow_retries: bool = False) -> v0.Job:
        """The job when it is over, or with `follow_retries` its last retry. How it ended is its `status`.

        Raises `StillWaiting` after `timeout` seconds; until then an outage of the cluster is waited out.
        """
        end = math.inf if timeout is None else time.monotonic() + timeout
        job, before, pause = await self.job(id), None, limits.PAUSE_MIN
        while True:
            if follow_retries and job.retried_by_id:
                id, pause = job.retried_by_id, limits.PAUSE_MIN
            # Why a lost job waits is read a moment after its status: that it does not is believed the second time.
            elif is_over(job) and (job.status not in LOST or job == before):
                return job
            await self._wire.sleep(max(0, min(pause, end - time.monotonic())))
            pause = min(pause * 1.5, limits.PAUSE_MAX)
            if (left := end - time.monotonic()) <= 0:
                error = errors.StillWaiting(f"job {job.id}: still {job.status} after {timeout} s")
                error.job = job
                raise error
            try:
                seen = await self.call(rpc.Jobs.GetJob, v0.GetJobRequest(id=id), timeout=min(left, self._timeout))
                job, before = seen, job
            except errors.Unreachable:
                if timeout is None:
                    raise

    async def result(self, id: str, *, timeout: float | None = None) -> bytes:
        """Waits for the job and its retries, and returns what it wrote to `STINT_RESULT`. Raises `JobFailed`."""
        job = await self.wait(id, timeout=timeout, follow_retries=True)
        if job.status != "done":
            raise failed(job)
        if not job.HasField("result_reference"):
            return job.result.encode()
        return referenced(job) if self._is_blocking else await asyncio.to_thread(referenced, job)

    async def logs(self, id: str, *, follow: bool = False, offset: int = 0) -> AsyncGenerator[v0.LogLine, None]:
        """The output of a job, with `follow` until it is over. Each line comes once, whichever replica fails."""
        search = self._search()
        while True:
            first, began, failure = offset, time.monotonic(), None
            request = v0.GetJobLogsRequest(id=id, stream=follow, offset=offset).SerializeToString()
            answers = self._wire.listen(search.replica, rpc.Jobs.GetJobLogs.path, request, limits.LOGS_MAX)
            try:
                async with aclosing(answers):
                    async for answer in answers:
                        for line in v0.GetJobLogsResponse.FromString(answer).lines:
                            if line.line_num >= offset:
                                offset = line.line_num + 1
                                yield line
                if not follow:
                    return
            except NoAnswer as error:
                failure = error
            has_lasted = time.monotonic() - began > limits.PAUSE_MAX

            # A stream also ends when its replica stops. Who answers this is current, and the one to go on with.
            try:
                job = await self.job(id)
            except errors.NotFound:
                if failure is None:
                    return
                raise
            has_all = job.line_count <= offset
            # Lines that nobody can give are not asked for again and again.
            if failure is None and is_over(job) and (has_all or offset == first):
                return
            if offset > first or (follow and has_lasted):
                search = self._search()
            else:
                await self._wire.sleep(search.go_on(failure or NoAnswer("the output ended before the job")))
