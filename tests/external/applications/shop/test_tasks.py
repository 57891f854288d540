"""Tests the backend against the behavior that Django documents for its Tasks API."""

import asyncio
import uuid
from contextlib import chdir
from datetime import timedelta
from pathlib import Path
from unittest import mock

import pytest
from cluster import IDS, TIMEOUT, Cluster
from django.db import connection, transaction
from django.tasks import TaskResult, default_task_backend
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist, TaskResultMismatch
from django.tasks.signals import task_enqueued
from django.test import override_settings
from django.utils import timezone
from services import python, until
from shop.probes import divide, echo, hold, introspect

from stint import Client, RetryAfter, errors
from stint._declare import file_defaults
from stint.django.tasks import Backend
from stint.testing import eager


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Client:
    return cluster.client()


def finish(client: Client, result: TaskResult) -> TaskResult:
    client.wait(result.id, follow_retries=True, timeout=TIMEOUT)
    result.refresh()
    assert result.is_finished
    return result


def test_a_result_follows_its_task(client: Client, tmp_path: Path) -> None:
    result = hold.enqueue(str(tmp_path / "gate"))
    until(lambda: hold.get_result(result.id).status == "RUNNING")
    assert (result.status, result.attempts, result.started_at) == ("READY", 0, None)
    (tmp_path / "gate").touch()
    follow_up = default_task_backend.get_result(finish(client, result).return_value)
    assert (result.status, result.worker_ids, result.errors) == ("SUCCESSFUL", [client.job(result.id).worker_id], [])
    assert result.started_at == result.last_attempted_at <= result.finished_at
    assert (follow_up.task, follow_up.args, finish(client, follow_up).return_value) == (divide, [4], 0.25)


def test_values_go_through_json(client: Client) -> None:
    result = finish(client, asyncio.run(echo.aenqueue((1, 2), task="ü")))
    assert asyncio.run(echo.aget_result(result.id)).return_value == [[[1, 2]], {"task": "ü"}]
    with pytest.raises(TypeError):
        echo.enqueue(timezone.now())


def test_signals_are_sent(client: Client) -> None:
    task_enqueued.connect(receiver := mock.Mock())
    result = finish(client, divide.enqueue(1))
    assert receiver.call_args.kwargs["task_result"] is result
    lines = [line.data for line in client.logs(result.id) if line.data.startswith("signal")]
    assert lines == ["signal RUNNING", "signal SUCCESSFUL"]


def test_the_context_counts_attempts(client: Client) -> None:
    first, retried = (finish(client, introspect.using(queue_name="reports").enqueue(count)) for count in (0, 1))
    assert first.return_value == [1, first.id]
    assert (retried.return_value[0], retried.attempts) == (2, 2)
    assert [error.exception_class for error in retried.errors] == [RetryAfter]


def test_options_reach_the_job(client: Client) -> None:
    later = timezone.now() + timedelta(days=1)
    for priority, expected in {-100: 0, -1: 49, 0: 50, 1: 51, 100: 100}.items():
        task = divide.using(priority=priority, queue_name="reports", run_after=later)
        job = client.job(task.enqueue(1).id)
        assert (job.action, job.priority) == ("tasks-reports", expected)
        assert abs(job.scheduled_at.seconds - later.timestamp()) < 1
        assert divide.get_result(job.id).task == task
        client.cancel(job.id)
        assert divide.get_result(job.id).errors[0].exception_class is errors.JobFailed
    with pytest.raises(InvalidTask):
        divide.using(queue_name="unknown")


def test_only_tasks_have_results(client: Client) -> None:
    id = divide.enqueue(1).id
    with pytest.raises(TaskResultMismatch):
        echo.get_result(id)
    for other in ["", "nonsense", id[:8], str(uuid.uuid4()), client.submit("noop").id]:
        with pytest.raises(TaskResultDoesNotExist):
            divide.get_result(other)


def test_a_job_can_only_name_a_task(client: Client) -> None:
    parameters = dict(client.job(divide.enqueue(1).id).parameters.entries) | {"task": "math.sqrt"}
    with pytest.raises(errors.JobFailed, match="not a known task"):
        client.result(client.submit("tasks-reports", parameters, retries=0).id, timeout=TIMEOUT)


def test_an_exception_is_recorded(client: Client) -> None:
    result = finish(client, divide.enqueue(0))
    (error,) = result.errors
    assert (result.status, error.exception_class) == ("FAILED", ZeroDivisionError)
    assert error.traceback.endswith("ZeroDivisionError: division by zero\n")


def test_a_task_waits_for_the_commit(client: Client) -> None:
    connection.close()  # An earlier test restarts the database.
    with transaction.atomic():
        kept = introspect.enqueue(0)
        overdue = divide.using(run_after=timezone.now() - timedelta(days=9)).enqueue(1)
        with transaction.atomic():
            undone = divide.enqueue(1)
            transaction.set_rollback(True)
        with pytest.raises(TaskResultDoesNotExist):
            kept.refresh()
        with pytest.raises(errors.InvalidParameters):
            echo.enqueue("x" * 200_000)
    until(lambda: introspect.get_result(kept.id).is_finished)
    assert introspect.get_result(kept.id).return_value == [1, kept.id]
    with pytest.raises(TaskResultDoesNotExist):
        undone.refresh()
    ids = [kept.id, overdue.id]
    program = f"from django.tasks import default_task_backend as b; print([b.get_result(id).id for id in {ids}])"
    assert str(ids) in python("django", "shell", "--command", program)


def test_a_task_waits_for_the_commit_by_default(client: Client) -> None:
    unset, chosen = Backend("default", {}), Backend("default", {"OPTIONS": {"on_commit": False}})
    with eager() as state:
        with transaction.atomic():
            unset.enqueue(divide, [1], {})
            chosen.enqueue(echo, [], {})
        assert [job.arguments["task"] for job in state.jobs] == [echo.module_path, divide.module_path]


def test_schedules_follow_the_time_zone() -> None:
    with override_settings(TIME_ZONE="Europe/Berlin"):
        assert file_defaults() == {"defaults": {"time_zone": "Europe/Berlin"}}


def test_empty_queues_allow_any_name() -> None:
    backend = {"BACKEND": "stint.django.tasks.Backend", "QUEUES": [], "OPTIONS": {"queues": {"reports": {}}}}
    with override_settings(TASKS={"default": backend}), eager() as state:
        results = [divide.using(queue_name=name).enqueue(2) for name in ("search", "reports")]
        assert divide.get_result(results[0].id).task.queue_name == "search"
    assert [(job.action, job.status) for job in state.jobs] == [("tasks-default", "done"), ("tasks-reports", "done")]


def test_each_task_of_an_application_has_its_own_action(client: Client, tmp_path: Path) -> None:
    (tmp_path / "shop").symlink_to(Path("shop").resolve())
    table = '[tool.stint]\nname = "shop"\nmodules = ["shop.probes", "stint.django.queues"]\nwhere = "name == %s"'
    (tmp_path / "pyproject.toml").write_text(table % IDS[0])
    with chdir(tmp_path):
        undeployed = finish(client, divide.enqueue(2))
        python("stint", "deploy", "--take-over")
        deployed = finish(client, divide.enqueue(by=4))
    found = [(client.job(each.id).action, each.return_value) for each in (undeployed, deployed)]
    assert found == [("tasks-default", 0.5), ("tasks-default.shop.probes.divide", 0.25)]
    assert "[limits.tasks-default]\nmax_running = 1" in client.export(set="shop")
