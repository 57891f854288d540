"""Tests of workflows that are composed of functions, and of jobs that wait for others."""

import json
import time
from decimal import Decimal

import pipeline
import typed
from cluster import Cluster, equal, raises
from functions import jobs_file

import stint
from stint import Client, errors


def wait_for_review(client: Client, run: str) -> None:
    while (state := client.workflow_run(run).steps[2].state) == "blocked":
        time.sleep(0.05)
    equal(state, "waiting")


def composed_workflow_resumes_after_a_rejection(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("pipeline"))
    first = client.submit("etl", {"day": "2026-12-24"})
    cleanup = client.submit("noop", after=[first.id], when="failure")
    wait_for_review(client, first.id)
    client.reject(first.id, comment="too early")
    with raises(errors.JobFailed, "too early"):
        client.result(first.id)
    equal(client.wait(cleanup.id).status, "done")

    second = client.resume(first.id)
    wait_for_review(client, second.id)
    approved = client.approve(second.id, result={"rows": 2})
    equal((approved.approval.decision, approved.result), ("approved", '{"rows": 2}'))
    equal(client.wait(second.id).status, "done")

    run, _ = client.workflow_runs("etl")
    equal([step.adopted for step in run.steps], [True, True, False, False])
    equal(pipeline.load.handle(run.steps[3].job_id).result(), "{day} [240, 120] the default")

    third = client.resume(second.id, from_step="review")
    client.cancel(third.id, force=True)
    equal(client.wait(third.id).status, "cancel")

    fourth = client.resume(third.id, parameters={"day": "2026-12-25"}, mark_done=["review"])
    equal((client.wait(fourth.id).status, fourth.parameters.entries["day"]), ("done", "2026-12-25"))


def a_workflow_is_called_like_a_function(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("typed"))
    values = [Decimal("9.90"), "null", typed.DAY]
    run = typed.checkout.submit(order=1, day=typed.DAY)
    equal(run.result(), typed.Receipt(repr([values, "10115", None, typed.DAY])))
    equal(json.loads(client.job(run.id).result), {"text": run.result().text})
    equal(typed.checkout.handle(client.resume(run.id, from_step="noop").id).result(), run.result())
    equal(typed.outer.submit_and_wait(all=values), values)
    raises(TypeError, "'order' must be int", typed.checkout.submit, order="1")
    raises(TypeError, "has no parameter 'oder'", typed.checkout.submit, oder=1)
    client.apply('set = "typed"', prune=True)


def the_constants_of_steps_keep_their_types(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("typed"))
    run = typed.fixed.submit()
    equal(run.result(), typed.CONSTANTS)
    steps = client.workflow_run(run.id).steps[:-1]
    equal([typed.echo.handle(step.job_id).result() for step in steps], typed.CONSTANTS)
    client.apply('set = "typed"', prune=True)


def exit_code_skips_a_step(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("pipeline"))
    run = client.submit("poll")
    equal(client.wait(run.id).status, "done")
    equal(client.workflow_run(run.id).steps[0].state, "skipped")


def steps_are_validated_when_they_are_added(cluster: Cluster, client: Client) -> None:
    other = stint.Workflow("other")
    with raises(TypeError, "missing a required argument: 'by'"):
        other.step(pipeline.scale, {"row": 1})
    with raises(TypeError, "'by' must be int"):
        other.step(pipeline.scale, {"row": 1, "by": "2"})
    with raises(ValueError, "belongs to another workflow"):
        other.step("noop", after=[pipeline.review])
    other.step("noop")
    with raises(ValueError, "already has a step 'noop'"):
        other.step("noop")


TESTS = [
    a_workflow_is_called_like_a_function,
    composed_workflow_resumes_after_a_rejection,
    the_constants_of_steps_keep_their_types,
    exit_code_skips_a_step,
    steps_are_validated_when_they_are_added,
]
