"""Applies the declarations of modules, and warns about queued jobs that the new code cannot run."""

import sys
import tomllib
from collections import defaultdict
from collections.abc import Iterator, Mapping
from contextlib import closing, suppress
from datetime import UTC, datetime
from itertools import islice
from typing import Any

import tomli_w

from . import _limits as limits
from . import errors, v0
from ._client import Client
from ._function import Function
from ._signature import DEPLOYED_ARGUMENTS, DEPLOYED_AT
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
    keep: bool,
    take_over: bool,
) -> bool:
    """Prints the differences and the warnings, and returns whether anything was changed, or would be."""
    preview = client.apply(text, dry_run=True, take_over=take_over)
    wanted, current = tomllib.loads(text), {}
    with suppress(errors.Refused):
        current = tomllib.loads(client.export(set=preview.set)).get("actions", {})
    date_arguments(wanted["actions"], current)
    text = tomli_w.dumps(wanted)
    fate = "wait for code that fits" if "applications" in wanted else "fail"
    warnings = list(find_broken_jobs(client, current, functions, fate))
    for name, function in functions.items():
        if arguments := ", ".join(map(repr, function.signature.unannotated)):
            warnings.append(f"{name}: annotate {arguments}, or values arrive as plain JSON, such as a date as a string")
    application = next(iter(wanted.get("applications", ())), "")
    response = client.apply(text, dry_run=dry_run, prune=prune, keep=keep, take_over=take_over, application=application)
    changes = [each.text.rstrip("\n") for each in response.differences if not is_revision_only(each.text)]
    if count := len(response.differences) - len(changes):
        changes.append(f"~ the code of {count} {'action' if count == 1 else 'actions'}")
    for change in changes:
        print(change)
    if response.left_out:
        print(f"and {response.left_out} more changes")
    for line in response.remaining:
        print(f"! {line}")
    for warning in [*response.warnings, *warnings]:
        print(f"warning: {warning}", file=sys.stderr)
    outcome = "dry run, nothing was changed" if dry_run else "deployed; new jobs start in new processes"
    print(f"set {response.set}: {outcome if response.changed else 'nothing to change'}")
    return response.changed


def is_revision_only(difference: str) -> bool:
    return [line.split()[1:2] for line in difference.splitlines()[1:]] == [["code_revision"]] * 2


def date_arguments(wanted: dict[str, Any], current: Mapping[str, Any]) -> None:
    """Records since when each list of arguments is declared. Code that is newer has removed what it lacks."""
    for name, table in wanted.items():
        known = current.get(name, {})
        date_arguments(table.get("steps", {}), known.get("steps", {}))
        new, old = table.get("environment", {}), known.get("environment", {})
        if DEPLOYED_ARGUMENTS in new:
            is_same = old.get(DEPLOYED_ARGUMENTS) == new[DEPLOYED_ARGUMENTS]
            if since := old.get(DEPLOYED_AT) if is_same else datetime.now(UTC).isoformat():
                new[DEPLOYED_AT] = since


def find_broken_jobs(
    client: Client, current: Mapping[str, Any], functions: Mapping[str, Function[..., Any, Any]], fate: str
) -> Iterator[str]:
    pages = client.pages(rpc.Actions.ListActions, v0.ListActionsRequest())
    renamed = {function.keys.get("renamed_from"): function for function in functions.values()}
    for action in [action for page in pages for action in page.actions]:
        function = functions.get(action.name, renamed.get(action.name))
        # A workflow has no signature, and neither has the action WORKFLOW.STEP of one of its steps.
        table = current.get(action.name, {})
        was_function = (table.get("only_declared") or "application" in table) and not action.steps
        if function is None and not was_function:
            continue
        with closing(client.jobs(action=action.name, status=QUEUED, oldest_first=True)) as listed:
            jobs = list(islice((job for job in listed if not is_over(job)), limits.CHECKED_JOBS_MAX))
        broken = defaultdict[str, list[tuple[str, str]]](list)
        for job in jobs:
            if function is None:
                broken[""].append((job.id, "its function no longer exists"))
            elif problem := find_problem(function, job.parameters.entries):
                broken[problem[0]].append((job.id, problem[1]))
        for (id, reason), *others in broken.values():
            more = f" and {len(others)} more" if others else ""
            yield f"{action.name}: the new code does not fit the queued job {id}{more}: {reason}; it will {fate}"
        if len(jobs) == limits.CHECKED_JOBS_MAX:
            yield f"{action.name}: only the oldest {len(jobs)} queued jobs were checked against the new code"


def find_problem(function: Function[..., Any, Any], parameters: Mapping[str, str]) -> tuple[str, str] | None:
    for name, is_required in function._markers.items():
        if is_required and name not in parameters:
            return name, f"the task now requires the argument {name.removeprefix('with_')!r}: give it a default"
    return function.signature.find_problem(
        {name: parameters[name] for name in parameters if name not in function._markers}
    )
