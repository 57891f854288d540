"""A backend for Django's Tasks API, which needs Django 6.

Each queue is one action, and in an application each task has another. A job's parameters name the task and
hold everything that a `TaskResult` needs, so there is no table in the database.
"""

import json
import os
import re
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from typing import Any

from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.tasks import DEFAULT_TASK_QUEUE_NAME, Task, TaskContext, TaskResult, TaskResultStatus
from django.tasks.backends.base import BaseTaskBackend
from django.tasks.base import TaskError
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist
from django.tasks.signals import task_enqueued, task_finished, task_started
from django.utils import timezone
from django.utils.json import normalize_json
from django.utils.module_loading import import_string
from google.protobuf.timestamp_pb2 import Timestamp

from .. import _eager, errors, v0
from .. import _limits as limits
from .._client import run
from .._control import NoRetry, Snooze, describe, expecting_return, is_failure
from .._frameworks import trace_context
from .._function import Function
from .._hooks import current_run
from .._project import DJANGO_QUEUES, Project, current_project
from .._refusals import check_submission
from .._result import job_failed
from .._signature import Signature, variables_of
from .._submission import Submission, submission
from .._submitter import is_undeclared
from .._waits import is_over
from . import _actions, _deferred, _transactions

# Starts the line of a stored traceback that has the exception's import path.
CLASS_NOTE = "exception class: "


class Backend(BaseTaskBackend):  # type: ignore[misc]
    """`OPTIONS` has action keys for all queues, `queues` with more keys for each, `prefix` and `on_commit`."""

    supports_async_task = supports_defer = supports_get_result = supports_priority = True

    def __init__(self, alias: str, params: Mapping[str, Any]) -> None:
        super().__init__(alias, params)
        common = dict(self.options)
        prefix = common.pop("prefix", "tasks" if alias == "default" else f"tasks-{alias}")
        by_queue = common.pop("queues", {})
        self.on_commit = common.pop("on_commit", True)
        if not isinstance(self.on_commit, bool):
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: on_commit must be True or False, not {self.on_commit!r}")
        # An empty QUEUES allows any name. The queues without their own keys then share the default queue's action.
        queues = self.queues or {DEFAULT_TASK_QUEUE_NAME, *by_queue}
        if by_queue.keys() - queues:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: list every queue in QUEUES, because each becomes an action")
        names = {queue: f"{prefix}-{queue}" for queue in sorted(queues)}
        self.functions: dict[str, Function[..., Any, Any]] = {}
        self._keys = {queue: {**common, **by_queue.get(queue, {})} for queue in names}
        for queue, name in names.items():
            keys = {"reuse": limits.TASK_REUSE, **self._keys[queue]}
            keys["submits"] = list(dict.fromkeys([*names.values(), *keys.get("submits", ())]))
            self.functions[queue] = Function(run_task, name, keys)
            # Django creates a backend for each thread, and reading a signature takes milliseconds.
            self.functions[queue].signature = SIGNATURE

    def validate_task(self, task: Task) -> None:
        super().validate_task(task)
        _actions.defined.setdefault(task.module_path, task)

    def _queue_of(self, task: Task) -> Function[..., Any, Any]:
        return self.functions.get(task.queue_name) or self.functions[DEFAULT_TASK_QUEUE_NAME]

    def _task_functions(self) -> Iterator[Function[..., Any, Any]]:
        """Yields the functions that an application declares for this backend."""
        tasks = [task for task in _actions.defined.values() if task.backend == self.alias]
        for name, queue in self.functions.items():
            yield from _actions.functions_of(
                queue, self._keys[name], [it for it in tasks if self._queue_of(it) is queue]
            )

    def enqueue(self, task: Task, args: Sequence[object], kwargs: Mapping[str, object]) -> TaskResult:
        self.validate_task(task)
        transactions, now = _transactions.open_transactions() if self.on_commit else [], timezone.now()
        id = _deferred.new_id(task.run_after or now) if transactions else ""
        call = Call(self.alias, task.queue_name, int(task.priority), task.run_after, now, id)
        arguments = (task.module_path, normalize_json(args), normalize_json(kwargs), call)
        result = new_result(id, *arguments)
        function = self._queue_of(task)
        parameters, client = SIGNATURE.parameters(*arguments), function._blocking_client()
        options = Submission(
            priority=job_priority(call.priority), scheduled_at=task.run_after and task.run_after.astimezone(UTC)
        )
        project = None if _eager.active else current_project()
        action = project and DJANGO_QUEUES in project.modules and _actions.action_name(function, task)
        markers = _actions.markers(task, args, kwargs) if action else None

        def submit_job() -> str:
            try:
                if action and markers is not None:
                    return run(client.enqueue(action, parameters | markers, **options)).id
            except errors.Refused as refusal:
                if refusal.is_repetition or not is_undeclared(refusal):
                    raise
            return run(client.enqueue(function.name, parameters, **options)).id

        if not transactions:
            result = replace(result, id=submit_job())
            task_enqueued.send(type(self), task_result=result)
            return result

        def submit() -> None:
            _deferred.remember(id, submit_job())
            task_enqueued.send(type(self), task_result=result)

        options |= Submission(unique_key=id, trace=trace_context())
        # Validate now, while an error can still roll the transaction back.
        check_submission(submission(function.name, parameters, options), is_large=function._has_large_values())
        _transactions.after_commits(transactions, submit)
        return result

    def get_result(self, result_id: str) -> TaskResult:
        client = next(iter(self.functions.values()))._blocking_client()
        try:
            if not (job_id := run(_deferred.find_job_id(client, str(result_id)))):
                raise TaskResultDoesNotExist(result_id)
            jobs = [run(client.job(job_id))]
            while jobs[-1].retried_by_id:
                jobs.append(run(client.job(jobs[-1].retried_by_id)))
        except (errors.NotFound, errors.InvalidParameters, errors.Conflict):
            raise TaskResultDoesNotExist(result_id) from None
        first, last = jobs[0], jobs[-1]
        queue = first.action.removesuffix(f".{first.parameters.entries.get('task')}")
        is_task = any(function.name == queue for function in self.functions.values())
        # The cluster also accepts a prefix of an id, which a visitor could guess.
        if first.id != job_id or not is_task or last.status == "deleted":
            raise TaskResultDoesNotExist(result_id)
        variables = variables_of(first.parameters.entries, first.encodings.entries)
        arguments: dict[str, Any] = SIGNATURE.arguments(variables)
        attempts = [attempt for job in jobs for attempt in job.attempts]
        result = replace(
            new_result(first.id, **arguments),
            status=status_of(last),
            started_at=to_datetime(attempts[0].started_at) if attempts else None,
            last_attempted_at=to_datetime(attempts[-1].started_at) if attempts else None,
            finished_at=to_datetime(last.finished_at) if is_over(last) else None,
            errors=[error_of(job) for job in jobs if status_of(job) == TaskResultStatus.FAILED],
            worker_ids=[attempt.worker_id for attempt in attempts],
        )
        if last.status == "done":
            set_return_value(result, json.loads(run(client._result_of(last)) or b"null"))
        return result


@dataclass(frozen=True)
class Call:
    """The options with which a task was enqueued."""

    backend: str
    queue: str
    priority: int
    run_after: datetime | None
    enqueued_at: datetime
    # The id of a task that has waited for a commit. Other tasks have the id of their job.
    result_id: str = ""


def run_task(task: str, args: list[Any], kwargs: dict[str, Any], call: Call) -> Any:
    """Runs the Django tasks of one queue."""
    attempt, now = current_run(), timezone.now()
    assert attempt, "run_task is only called as a job"
    if Project.running:
        try:
            find_task(task)
        except (ImportError, InvalidTask) as error:
            raise Snooze(limits.OTHER_CODE_SNOOZE, f"this worker's code lacks the task: {error}") from None
    result = replace(
        new_result(attempt.job_id, task, args, kwargs, call),
        status=TaskResultStatus.RUNNING,
        started_at=now,
        last_attempted_at=now,
        # Django counts attempts by this list, and a job does not know its earlier workers.
        worker_ids=[""] * (attempt.attempt - 1) + [os.environ.get("STINT_WORKER_ID", "")],
    )
    sender = type(result.task.get_backend())
    context = [TaskContext(task_result=result)] if result.task.takes_context else []
    try:
        task_started.send(sender, task_result=result)
        with expecting_return():
            value = to_json(result.task.call(*context, *args, **kwargs))
    except BaseException as error:
        if is_failure(error):
            path = f"{type(error).__module__}.{type(error).__qualname__}"
            result.errors.append(TaskError(exception_class_path=path, traceback=describe(error)))
            failed = replace(result, status=TaskResultStatus.FAILED, finished_at=timezone.now())
            task_finished.send_robust(sender, task_result=failed)
            error.add_note(CLASS_NOTE + path)
        raise
    result = replace(result, status=TaskResultStatus.SUCCESSFUL, finished_at=timezone.now())
    set_return_value(result, value)
    task_finished.send_robust(sender, task_result=result)
    return value


SIGNATURE = Signature(run_task, is_exact=False)


def new_result(id: str, task: str, args: list[Any], kwargs: dict[str, Any], call: Call) -> TaskResult:
    return TaskResult(
        task=find_task(task).using(
            backend=call.backend, queue_name=call.queue, priority=call.priority, run_after=call.run_after
        ),
        id=call.result_id or id,
        status=TaskResultStatus.READY,
        enqueued_at=call.enqueued_at,
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=args,
        kwargs=kwargs,
        backend=call.backend,
        errors=[],
        worker_ids=[],
    )


def find_task(path: str) -> Task:
    """Imports a task. The path comes from the job's submitter, who must not be able to run other code."""
    module = path.rpartition(".")[0]
    packages = [app.name for app in apps.get_app_configs()] + [(settings.SETTINGS_MODULE or "").partition(".")[0]]
    is_in_project = any(path.startswith(f"{package}.") for package in packages) and "__main__" not in module
    task = import_string(path) if is_in_project or module in sys.modules else None
    if not isinstance(task, Task):
        raise InvalidTask(f"{path} is not a known task: decorate it with @task, in a module of an installed app")
    return task


def to_json(value: object) -> object:
    try:
        return normalize_json(value)
    except (TypeError, ValueError) as error:
        raise NoRetry(f"the task ran, but its return value cannot be sent as JSON: {error}") from None


def set_return_value(result: TaskResult, value: object) -> None:
    # The field is not an argument of the constructor. Django's own backends set it in this way.
    object.__setattr__(result, "_return_value", value)


def job_priority(priority: int) -> int:
    """Maps -100..100 to 0..100. It rounds away from the middle, so that 1 and -1 differ from the default."""
    return 50 + (priority + (priority > 0)) // 2


def status_of(job: v0.Job) -> TaskResultStatus:
    if is_over(job):
        return TaskResultStatus.SUCCESSFUL if job.status == "done" else TaskResultStatus.FAILED
    return TaskResultStatus.RUNNING if job.status in ("running", "cancel_request") else TaskResultStatus.READY


def error_of(job: v0.Job) -> TaskError:
    if paths := re.findall(rf"(?m)^[ |]*{CLASS_NOTE}(\S+)$", job.result):
        text = job.result.removesuffix(f"{CLASS_NOTE}{paths[-1]}\n")
        return TaskError(exception_class_path=paths[-1], traceback=text)
    return TaskError(exception_class_path="stint.errors.JobFailed", traceback=str(job_failed(job)))


def to_datetime(time: Timestamp) -> datetime:
    aware = time.ToDatetime(UTC)
    return aware if settings.USE_TZ else timezone.make_naive(aware)
