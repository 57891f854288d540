"""Jobs and tasks that the tests add to their copy of the shop."""

import time
from pathlib import Path
from typing import Any

from django.db import connection
from django.tasks import TaskContext, task
from django.tasks.signals import task_finished, task_started

import stint


@stint.job
def database() -> str:
    return str(connection.settings_dict["NAME"])


@task
async def echo(*args: object, **kwargs: object) -> object:
    return args, kwargs


@task
def divide(by: int) -> float:
    return 1 / by


@task
def hold(gate: str) -> str:
    while not Path(gate).exists():
        time.sleep(0.05)
    return str(divide.enqueue(4).id)


@task(takes_context=True)
def introspect(context: TaskContext, failures: int) -> tuple[int, str]:
    if context.attempt <= failures:
        raise stint.RetryAfter(0)
    return context.attempt, context.task_result.id


def print_status(task_result: Any, **_: object) -> None:
    print("signal", task_result.status)


task_started.connect(print_status)
task_finished.connect(print_status)
