"""Runs submitted functions at once in this process, with the same encoding and validation as on a cluster."""

import asyncio
import atexit
import contextvars
import inspect
import os
import threading
import uuid
import warnings
from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, contextmanager
from dataclasses import dataclass, field
from typing import Any, Unpack

from . import _hooks, errors, v0
from . import _limits as limits
from ._client import AsyncClient
from ._control import NoRetry, Snooze, control_of, describe, expecting_return, truncate
from ._converter import Encoded
from ._crons import CronOptions, cron_request
from ._frameworks import uses_django
from ._refusals import check_batch, check_submission, invalid, refusal
from ._result import job_failed
from ._settings import missing_submits
from ._signature import Signature, variables_of
from ._submission import Submission, batch, submission
from ._values import set_variables
from ._waits import Deadline, Outcome


@dataclass(frozen=True)
class Definition:
    """The parts of a decorated function that running it needs."""

    function: Callable[..., Any]
    signature: Signature
    keys: Mapping[str, Any]
    policy: _hooks.Policy
    # Whether the submitter passed a client, which can have its own credentials.
    has_client: bool

    @property
    def is_large(self) -> bool:
        return bool(self.keys.get("large_values"))


@dataclass
class EagerJob:
    """One submission in eager mode."""

    id: str
    action: str
    arguments: dict[str, object]
    """The arguments as the function received them."""
    options: Submission
    parent: "EagerJob | None" = field(repr=False)
    """The job that submitted this one, if this one is its child."""
    status: str = "running"
    attempts: int = 0
    error: BaseException | None = None
    """The exception of the last attempt, if it failed."""
    _record: v0.Job = field(default_factory=v0.Job, repr=False)
    _generation: int = field(default=0, repr=False)
    _failed_children: int = field(default=0, repr=False)


class Eager:
    """The jobs of one `with eager():` block."""

    def __init__(self) -> None:
        self.jobs: list[EagerJob] = []
        """All submissions so far, in order."""
        self.schedules: list[v0.PutCronRequest] = []
        """All calls of `schedule` so far. They create no jobs."""
        self.result_bytes_max = limits.RESULT_BYTES_MAX
        """The size of the largest result, or at least 1 MiB in an application. Raise it for a `results_dir`."""
        self._by_id: dict[str, EagerJob] = {}
        self._by_key: dict[tuple[object, str], EagerJob] = {}
        self._definitions: dict[str, Definition] = {}
        self._clients = {is_blocking: EagerClient(self, is_blocking) for is_blocking in (False, True)}

    def _client(self, action: str, definition: Definition, *, is_blocking: bool) -> AsyncClient:
        self._definitions[action] = definition
        return self._clients[is_blocking]


# The open `eager` blocks, innermost last. They are global, so that they also cover the threads of a test server.
active: list[Eager] = []
# They outlast a block, as the pools of a module do.
idle_loops: list[asyncio.Runner] = []
# The job whose function is running.
current: contextvars.ContextVar[EagerJob | None] = contextvars.ContextVar("stint_job", default=None)


@contextmanager
def eager() -> Iterator[Eager]:
    """Makes every `submit` of a decorated function run it at once, in this process and without a cluster."""
    active.append(state := Eager())
    try:
        yield state
    finally:
        active.remove(state)


class EagerClient(AsyncClient):
    """Implements the client methods that functions and handles use. It has no connection."""

    def __init__(self, state: Eager, is_blocking: bool) -> None:
        self._state, self._is_blocking = state, is_blocking

    async def submit(
        self, action: str, parameters: Mapping[str, str] | None = None, **options: Unpack[Submission]
    ) -> v0.Job:
        state, request = self._state, submission(action, parameters, options)
        definition, caller = state._definitions[action], current.get()
        parent = caller if caller and self._is_child(caller, action) else None
        check_submission(request, is_large=definition.is_large)
        variables = variables_of(request.parameters.entries, request.encodings.entries)
        key = (caller and caller.id, request.idempotency_key)
        if earlier := state._by_key.get(key):
            if (earlier.action, earlier._record.parameters) != (action, request.parameters):
                raise refusal(errors.Conflict, "CONFLICT", f"idempotency key {key[1]!r} belongs to another submission")
            return earlier._record
        may_run = is_met(request.when, [(await self.job(id)).status for id in request.after])
        job = EagerJob(str(uuid.uuid4()), action, definition.signature.arguments(variables), options, parent)
        job._record = v0.Job(
            id=job.id, action=action, parameters=request.parameters, encodings=request.encodings, status=job.status
        )
        job._generation = parent._generation + 1 if parent else 0
        state.jobs.append(job)
        state._by_id[job.id] = job
        if request.idempotency_key:
            state._by_key[key] = job
        retries = request.retries if request.HasField("retries") else definition.keys.get("retries") or 0
        assert isinstance(retries, int), f"{action}: retries must be an int, got {retries!r}"
        variables |= {"STINT_TRACEPARENT": request.traceparent, "STINT_TRACESTATE": request.tracestate}
        if may_run:
            await self._run(job, definition, variables, retries)
        job._record.status = job.status = job.status if may_run else "cancel"
        job._record.finished_at.GetCurrentTime()
        if job.parent and job.status != "done":
            job.parent._failed_children += 1
        return job._record

    async def enqueue(
        self, action: str, parameters: Mapping[str, str] | None = None, **options: Unpack[Submission]
    ) -> v0.SubmittedJob:
        return v0.SubmittedJob(id=(await self.submit(action, parameters, **options)).id)

    async def submit_and_wait(
        self,
        action: str,
        parameters: Mapping[str, str] | None = None,
        *,
        timeout: float | None = None,
        follow_retries: bool = True,
        **options: Unpack[Submission],
    ) -> v0.Job:
        return await self.submit(action, parameters, **options)

    async def submit_all(
        self, action: str, parameters: Iterable[Mapping[str, str]], **options: Unpack[Submission]
    ) -> list[str]:
        ids, key = [], options.get("idempotency_key")
        parameters = list(parameters)
        check_batch(batch(action, parameters, options), is_large=self._state._definitions[action].is_large)
        for index, each in enumerate(parameters):
            options["idempotency_key"] = f"{key}/{index}" if key else ""
            ids.append((await self.submit(action, each, **options)).id)
        return ids

    async def put_cron(
        self, action: str, schedule: str, parameters: Mapping[str, str] | None = None, **options: Unpack[CronOptions]
    ) -> v0.Cron:
        self._state.schedules.append(request := cron_request(action, schedule, parameters, options))
        return v0.Cron(action=action, name=request.name, schedule=schedule, parameters=request.parameters)

    async def job(self, id: str, *, follow_retries: bool = False) -> v0.Job:
        if id not in self._state._by_id:
            raise refusal(errors.NotFound, "NO_SUCH_JOB", f"job {id} was not submitted in this eager block")
        return self._state._by_id[id]._record

    async def cancel(self, id: str, *, force: bool = False) -> None:
        raise refusal(errors.Conflict, "CONFLICT", f"job {(await self.job(id)).id} ran when it was submitted")

    async def _update(self, request: v0.RetryJobRequest) -> None:
        await self.cancel(request.id)

    async def wait(self, id: str, *, timeout: float | None = None, follow_retries: bool = True) -> v0.Job:
        return await self.job(id)

    async def _outcomes(
        self, ids: Iterable[str], deadline: Deadline, follow_retries: bool
    ) -> AsyncGenerator[Outcome, None]:
        for id in ids:
            yield id, self._state._by_id[id]._record if id in self._state._by_id else None

    async def _result_of(self, job: v0.Job) -> bytes:
        if job.status != "done":
            raise job_failed(job) from self._state._by_id[job.id].error
        return job.result.encode()

    def _is_child(self, caller: EagerJob, action: str) -> bool:
        """Returns whether a job's submission is a child or independent. Raises if `submits` excludes it."""
        keys = self._state._definitions[caller.action].keys
        submits = keys.get("submits") or ()
        if action in [getattr(each, "name", each) for each in submits]:
            return False
        if keys.get("children"):
            if caller._generation >= limits.GENERATIONS_MAX:
                raise invalid(f"a job can have at most {limits.GENERATIONS_MAX} generations of descendants")
            return True
        is_own = "application" in keys and keys["application"] == self._state._definitions[action].keys.get(
            "application"
        )
        has_token = "application" in keys and keys.get("submits_application", True)
        if self._state._definitions[action].has_client or (is_own and has_token):
            return False
        if submits or has_token:
            raise refusal(errors.NotAuthorized, "NOT_AUTHORIZED", f"add {action!r} to `submits` of {caller.action}")
        warnings.warn(missing_submits(caller.action, action), errors.MissingSubmitsWarning, stacklevel=1)
        return False

    async def _run(self, job: EagerJob, definition: Definition, variables: dict[str, str], retries: int) -> None:
        while retries >= 0 and job.status != "done":
            await self._attempt(job, definition, variables, retries)
            if isinstance(control_of(job.error), Snooze) and job.attempts < limits.ATTEMPTS_MAX:
                continue
            if job.error and definition.policy.forbids_retry(job.error):
                return
            retries -= 1

    async def _attempt(self, job: EagerJob, definition: Definition, variables: dict[str, str], retries: int) -> None:
        job.attempts, job._failed_children = job.attempts + 1, 0
        identity = {"STINT_JOB_ID": job.id, "STINT_ACTION": job.action, "STINT_ATTEMPT": str(job.attempts)}
        identity["STINT_RETRIES_LEFT"] = str(retries)
        run = _hooks.Run._from_variables(identity | variables, definition.signature.received(variables))
        job._record.attempts.add(number=job.attempts).started_at.GetCurrentTime()
        # A worker's process does not see the caller's context variables either.
        context = contextvars.Context()
        context.run(current.set, job)
        job._record.ClearField("progress")
        job.status, job.error = "running", None
        try:
            # On a worker, a job's change of directory does not outlast the job.
            with exported(identity), chdir(os.curdir), _hooks.applied(run, context, definition.policy):
                with expecting_return():
                    value = context.run(definition.function, **definition.signature.arguments(variables))
                    if inspect.iscoroutine(value):
                        value = await self._run_coroutine(value, context)
                result = Encoded("") if definition.policy.ignores_result else definition.signature.encode_result(value)
            bytes_max = max(self._state.result_bytes_max, limits.LARGE_RESULT_BYTES_MAX if definition.is_large else 0)
            if len(data := result.encode()) > bytes_max:
                raise NoRetry(
                    f"the job ran, but its result of {len(data)} bytes is over {bytes_max}: "
                    "set worker.results_dir to keep such results as files, and result_bytes_max in eager mode"
                )
            job._record.result, job._record.result_encoding = "" if value is None else result, result.encoding
        except (Exception, SystemExit) as error:
            job._record.result, job.error = truncate(describe(error)), error
        if job._failed_children and not job.error:
            job._record.result = f"{job._failed_children} of its children failed"
        job.status = "error" if job.error or job._failed_children else "done"

    async def _run_coroutine(self, coroutine: Coroutine[Any, Any, object], context: contextvars.Context) -> object:
        if not self._is_blocking:
            return await asyncio.create_task(coroutine, context=context)
        if uses_django() and not is_in_event_loop():
            from asgiref.sync import async_to_sync, sync_to_async

            def run_in_thread() -> object:
                return run_in_loop(coroutine, contextvars.copy_context())

            # This runs the job's queries in the calling thread, and so in the test's transaction.
            return context.run(async_to_sync(sync_to_async(run_in_thread, thread_sensitive=False)))
        # This thread may already run an event loop.
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(run_in_loop, coroutine, context).result()


def run_in_loop(coroutine: Coroutine[Any, Any, object], context: contextvars.Context) -> object:
    """Runs a job in the event loop that was idle last, as a worker's process keeps its own for connection pools."""
    try:
        runner = idle_loops.pop()
    except IndexError:
        atexit.register((runner := asyncio.Runner(loop_factory=asyncio.new_event_loop)).close)
    try:
        return runner.run(coroutine, context=context)
    finally:
        idle_loops.append(runner)


def is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def is_met(when: str, statuses: list[str]) -> bool:
    if when == "failure":
        return "error" in statuses
    return when == "always" or all(status == "done" for status in statuses)


# The process's own variables, followed by those of each running job. Jobs in tasks and threads end in any order.
layers: dict[object, Mapping[str, str | None]] = {}
layers_lock = threading.Lock()


@contextmanager
def exported(variables: Mapping[str, str]) -> Iterator[None]:
    layer = object()
    with layers_lock:
        layers.setdefault(None, {name: os.environ.get(name) for name in variables})
        layers[layer] = variables
        os.environ.update(variables)
    try:
        yield
    finally:
        with layers_lock:
            del layers[layer]
            set_variables(next(reversed(layers.values())))
            if len(layers) == 1:
                layers.clear()
