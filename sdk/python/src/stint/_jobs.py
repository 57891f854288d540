"""Client methods that submit and list jobs, and read their output."""

import time
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing
from datetime import datetime
from typing import Unpack

from . import _limits as limits
from . import _values as values
from . import errors, v0
from ._failure import AttemptFailed
from ._patience import Silence
from ._shared_submissions import SharedSubmissions
from ._submission import Submission, batch, submission
from ._waits import is_over
from .v0 import rpc


class Jobs(SharedSubmissions):
    async def submit(
        self, action: str, parameters: Mapping[str, str] | None = None, **options: Unpack[Submission]
    ) -> v0.Job:
        """Submits a job exactly once, even if the request is retried. Omitted options use the action's defaults."""
        return await self.call(rpc.Jobs.SubmitJob, submission(action, parameters, options))

    async def enqueue(
        self, action: str, parameters: Mapping[str, str] | None = None, **options: Unpack[Submission]
    ) -> v0.SubmittedJob:
        """Like `submit`, but returns only the job's `id` and `existing`, so concurrent calls can share a request."""
        call = self._submitting(submission(action, parameters, options))
        job = await self._submit_shared(call) or await self._submit_alone(call)
        return v0.SubmittedJob(id=job.id, existing=job.existing)

    async def submit_all(
        self, action: str, parameters: Iterable[Mapping[str, str]], **options: Unpack[Submission]
    ) -> list[str]:
        """Atomically submits one job for each mapping of parameters, up to 10,000, and returns their ids."""
        request = batch(action, parameters, options)
        if not request.jobs:
            return []
        response = await self.call(rpc.Jobs.SubmitJobs, request)
        return [job.id for job in response.jobs]

    async def job(self, id: str, *, follow_retries: bool = False) -> v0.Job:
        """Returns the current state of a job, or with `follow_retries` of its latest try."""
        return await self.call(rpc.Jobs.GetJob, v0.GetJobRequest(id=id, follow_retries=follow_retries))

    async def jobs(
        self,
        *,
        action: str = "",
        status: str | Iterable[str] = (),
        text: str = "",
        parent: str = "",
        failed: bool = False,
        unresolved: bool = False,
        cause: str = "",
        since: datetime | None = None,
        until: datetime | None = None,
        oldest_first: bool = False,
    ) -> AsyncGenerator[v0.Job, None]:
        """Yields all matching jobs, most recently scheduled first. Use `pages` for the other filters."""
        request = v0.ListJobsRequest(
            action=action,
            status=",".join(values.string_list(status)),
            text=text,
            parent=parent,
            failed=failed,
            unresolved=unresolved,
            cause=cause,
            since=values.timestamp(since),
            until=values.timestamp(until),
            order="oldest" if oldest_first else "newest",
            limit=0,
        )
        async with aclosing(self.pages(rpc.Jobs.ListJobs, request)) as pages:
            async for page in pages:
                for job in page.jobs:
                    yield job

    async def cancel(self, id: str, *, force: bool = False) -> None:
        """Cancels a job or its retry. Raises `Conflict` if finished. A run executes `always` steps, unless `force`."""
        try:
            await self.call(rpc.Jobs.CancelJob, v0.CancelJobRequest(id=id, force=force))
        except errors.Conflict as refusal:
            # An earlier attempt whose response was lost may have canceled the job.
            if not refusal.is_repetition or (await self.job(id, follow_retries=True)).status != "cancel":
                raise

    async def delete(self, id: str) -> None:
        """Deletes all tries of a job and their output, canceling it first if it has not finished."""
        try:
            await self.call(rpc.Jobs.DeleteJob, v0.DeleteJobRequest(id=id))
        except errors.NotFound as refusal:
            if not refusal.is_repetition:
                raise

    async def retry(
        self,
        id: str,
        *,
        idempotency_key: str = "",
        failed: bool = False,
        again: bool = False,
        parameters: Mapping[str, str] | None = None,
        without: Iterable[str] = (),
        delay: values.Delay | None = None,
        scheduled_at: datetime | None = None,
    ) -> v0.Job:
        """Runs a job's undone work, and returns its try. Work that is done raises `Conflict`, unless `again`.

        A waiting job moves to now or the given time. `parameters` and `without` correct it, or the new try.
        """
        request = v0.RetryJobRequest(
            id=id,
            idempotency_key=idempotency_key,
            failed=failed,
            again=again,
            parameters=values.parameters(parameters),
            encodings=values.encodings(parameters),
            without=values.string_list(without),
            delay=None if delay is None else values.delay(delay),
            scheduled_at=values.timestamp(scheduled_at),
        )
        return await self.call(rpc.Jobs.RetryJob, request)

    async def _update(self, request: v0.RetryJobRequest) -> None:
        await self.call(rpc.Jobs.RetryJob, request)

    async def dismiss(self, id: str) -> None:
        """Gives up on the work of a failed job. Raises `Conflict` if it has succeeded or is unfinished."""
        await self.call(rpc.Failures.DismissJob, v0.DismissJobRequest(id=id))

    async def failures(self, *, action: str = "") -> v0.ListFailuresResponse:
        """Counts the unresolved work by cause."""
        return await self.call(rpc.Failures.ListFailures, v0.ListFailuresRequest(action=action))

    async def logs(
        self, id: str, *, follow: bool = False, follow_retries: bool = True, offset: int = 0
    ) -> AsyncGenerator[v0.LogLine, None]:
        """Yields a job's output, with `follow` until its last try ends. A failover repeats no line."""
        follow_retries = follow and follow_retries
        failover, silence = self._start_failover(), Silence()
        while True:
            start_offset, started, failure = offset, time.monotonic(), None
            request = v0.GetJobLogsRequest(id=id, stream=follow, follow_retries=follow_retries, offset=offset)
            responses = self._transport.stream(
                failover.replica, rpc.Jobs.GetJobLogs.path, request.SerializeToString(), None, silence
            )
            try:
                async with aclosing(responses):
                    async for response in responses:
                        for line in v0.GetJobLogsResponse.FromString(response).lines:
                            if line.line_num >= offset:
                                offset = line.line_num + 1
                                yield line
                if not follow:
                    return
            except AttemptFailed as error:
                failure = error
            was_long_lived = time.monotonic() - started > limits.BACKOFF_MAX

            # A stream also ends when its replica stops. The replica that answers this is current, so continue there.
            try:
                job = await self.job(id, follow_retries=follow_retries)
            except errors.NotFound:
                if failure is None:
                    return
                raise
            # The count is that of one try.
            has_all_lines = job.line_count <= offset and not (follow_retries and job.retry_from_id)
            # Stop if a request made no progress, because no replica has the remaining lines.
            if failure is None and is_over(job) and (has_all_lines or offset == start_offset):
                return
            if offset > start_offset or (follow and was_long_lived):
                failover = self._start_failover()
            else:
                await self._transport.sleep(
                    failover.advance(failure or AttemptFailed("the stream ended before the job did"))
                )
