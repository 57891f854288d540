"""Client methods for runs of workflows. A run is a job, so `submit` starts it and `wait` waits for it."""

import json
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import aclosing

from . import _values as values
from . import v0
from ._calls import Calls
from .v0 import rpc


class Runs(Calls):
    async def workflow_run(self, id: str) -> v0.Run:
        """Returns a run of a workflow with the state of each step."""
        return await self.call(rpc.Workflows.GetRun, v0.GetRunRequest(id=id))

    async def workflow_runs(self, action: str) -> AsyncGenerator[v0.Run, None]:
        """Yields the runs of a workflow, most recently scheduled first."""
        async with aclosing(self.pages(rpc.Workflows.ListRuns, v0.ListRunsRequest(action=action))) as pages:
            async for page in pages:
                for run in page.runs:
                    yield run

    async def resume(
        self,
        id: str,
        *,
        from_step: str = "",
        parameters: Mapping[str, str] | None = None,
        mark_done: str | Iterable[str] = (),
        idempotency_key: str = "",
    ) -> v0.Job:
        """Starts a new run that adopts the successful steps of a finished one, except `from_step` and later ones.

        `parameters` are added to those of the run, or replace them. The steps in `mark_done` count as successful.
        """
        request = v0.ResumeJobRequest(
            id=id,
            from_step=from_step,
            parameters=values.parameters(parameters or None),
            encodings=values.encodings(parameters),
            mark_done=values.string_list(mark_done),
            idempotency_key=idempotency_key,
        )
        return await self.call(rpc.Workflows.ResumeJob, request)

    async def approve(self, id: str, step: str = "", *, comment: str = "", result: object = None) -> v0.Job:
        """Approves an approval step, given its job or its run. Later steps get `result`, which must be plain JSON.

        `step` is needed if several steps are waiting, or if it is not waiting yet.
        """
        text = None if result is None else json.dumps(result, allow_nan=False)
        request = v0.DecideJobRequest(id=id, step=step, comment=comment, result=text)
        return await self.call(rpc.Workflows.ApproveJob, request)

    async def reject(self, id: str, step: str = "", *, comment: str = "") -> v0.Job:
        """Like `approve`, but lets the step fail."""
        return await self.call(rpc.Workflows.RejectJob, v0.DecideJobRequest(id=id, step=step, comment=comment))
