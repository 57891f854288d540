"""Applies the declarations of modules, and warns about queued jobs that the new code cannot run."""

import sys
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import closing
from itertools import islice
from typing import Any

from . import _limits as limits
from . import v0
from ._client import Client
from ._function import Function
from ._waits import is_over
from .v0 import rpc

# The statuses of jobs that have yet to start, or to start again.
QUEUED = ["waiting", "worker_dead", "worker_shutdown", "worker_resurrection"]


def deploy(
    client: Client,
    text: str,
    functions: Mapping[str, Function[..., Any, Any]],
    *,
    dry_run: bool,
    prune: bool,
    take_over: bool,
) -> bool:
    """Prints the differences and the warnings, and returns whether anything was changed, or would be."""
    preview = client.apply(text, dry_run=True, take_over=take_over)
    warnings = list(find_broken_jobs(client, preview.set, functions))
    for name, function in functions.items():
        if arguments := ", ".join(map(repr, function.signature.unannotated)):
            warnings.append(f"{name}: annotate {arguments}, or values arrive as plain JSON, such as a date as a string")
    response = client.apply(text, dry_run=dry_run, prune=prune, take_over=take_over)
    for difference in response.differences:
        print(difference.text.rstrip("\n"))
    if response.left_out:
        print(f"and {response.left_out} more changes")
    for line in response.remaining:
        print(f"! {line}")
    for warning in [*response.warnings, *warnings]:
        print(f"warning: {warning}", file=sys.stderr)
    outcome = "dry run, nothing was changed" if dry_run else "deployed; new jobs start in new processes"
    print(f"set {response.set}: {outcome if response.changed else 'nothing to change'}")
    return response.changed


def find_broken_jobs(client: Client, set: str, functions: Mapping[str, Function[..., Any, Any]]) -> Iterator[str]:
    pages = client.pages(rpc.Actions.ListActions, v0.ListActionsRequest())
    renamed = {function.keys.get("renamed_from"): function for function in functions.values()}
    for action in [action for page in pages for action in page.actions]:
        function = functions.get(action.name, renamed.get(action.name))
        # A workflow has no signature, and neither has the action WORKFLOW.STEP of one of its steps.
        was_function = action.set == set and action.only_declared and not action.steps
        if function is None and not was_function:
            continue
        with closing(client.jobs(action=action.name, status=QUEUED, oldest_first=True)) as listed:
            jobs = list(islice((job for job in listed if not is_over(job)), limits.CHECKED_JOBS_MAX))
        broken = defaultdict[str, list[tuple[str, str]]](list)
        for job in jobs:
            if function is None:
                broken[""].append((job.id, "its function no longer exists"))
            elif problem := function.signature.find_problem(job.parameters.entries):
                broken[problem[0]].append((job.id, problem[1]))
        for (id, reason), *others in broken.values():
            more = f" and {len(others)} more" if others else ""
            yield f"{action.name}: the new code does not fit the queued job {id}{more}: {reason}"
        if len(jobs) == limits.CHECKED_JOBS_MAX:
            yield f"{action.name}: only the oldest {len(jobs)} queued jobs were checked against the new code"
