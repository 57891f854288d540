"""Jobs and tasks that the tests add to their copy of the shop."""

import os
import time
from pathlib import Path
from typing import Any

import sentry_sdk.logger
from django.conf import settings
from django.db import connection
from django.tasks import TaskContext, task
from django.tasks.signals import task_finished, task_started
from opentelemetry import trace
from opentelemetry.sdk.metrics.export import ConsoleMetricExporter, PeriodicExportingMetricReader

import stint

IMPORTER = os.getpid()
if {"STINT_ACTION", "SENTRY_DSN"} <= os.environ.keys():
    # These start the threads of both libraries, which then connect.
    sentry_sdk.logger.warning("starting")
    sentry_sdk.capture_message("starting")
    sentry_sdk.metrics.count("starts", 1)
    READER = PeriodicExportingMetricReader(ConsoleMetricExporter(), export_interval_millis=3_600_000)
    with sentry_sdk.start_span(name="start"), trace.get_tracer("shop").start_as_current_span("start"):
        pass


@stint.after_job
def note_user(run: stint.Run) -> None:
    if "user" in run.parameters:
        sentry_sdk.add_breadcrumb(message=f"served {run.parameters['user']}")


@stint.job(**settings.JOB_KEYS)
async def serve(user: str, refuses: bool) -> None:
    if user:
        sentry_sdk.set_user({"email": user})
        sentry_sdk.get_current_scope().set_tag(user, "seen")
        sentry_sdk.add_breadcrumb(message=f"opened the invoice of {user}")
        trace.get_current_span().set_attribute("user", user)
    if refuses:
        raise stint.NoRetry(f"in process {os.getpid()}, imported by {IMPORTER}")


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
