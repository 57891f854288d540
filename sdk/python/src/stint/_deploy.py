"""Applies the declarations of modules, and warns about queued jobs and schedules that the new code cannot run."""

import sys
import tomllib
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import closing, suppress
from enum import Enum
from itertools import islice
from typing import Any

from . import _limits as limits
from . import errors, v0
from ._client import Client
from ._function import Function, defined
from ._signature import variables_of
from ._waits import is_over
from .v0 import rpc

# The statuses of jobs that have yet to start, or to start again.
QUEUED = ["waiting", "worker_dead", "worker_shutdown", "worker_resurrection"]


class Fate(Enum):
    """What happens to a queued job that the new code does not fit."""

    WAITS = "it will wait for code that fits"
    WAITS_AN_HOUR = "it will wait for code that fits for an hour, and then fail"
    FAILS = "it will fail"
    RUNS = "it will run nevertheless, unless you correct it with `stint job retry`"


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
    actions = [each for page in client.pages(rpc.Actions.ListActions, v0.ListActionsRequest()) for each in page.actions]
    warnings = list(find_broken_jobs(client, actions, current, functions, is_application="applications" in wanted))
    warnings += find_broken_schedules(client, current, functions)
    elsewhere = {action.name for action in actions} - current.keys()
    for each in sorted(defined, key=lambda each: each.name):
        if each.name not in functions.keys() | elsewhere and not each.function.__module__.startswith("stint."):
            warnings.append(f"{each.name} is not deployed: add {each.function.__module__} to the modules")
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


def find_broken_jobs(
    client: Client,
    actions: Iterable[v0.Action],
    current: Mapping[str, Any],
    functions: Mapping[str, Function[..., Any, Any]],
    *,
    is_application: bool,
) -> Iterator[str]:
    renamed = {function.keys.get("renamed_from"): function for function in functions.values()}
    for action in actions:
        function = functions.get(action.name, renamed.get(action.name))
        # A workflow has no signature, and neither has the action WORKFLOW.STEP of one of its steps.
        table = current.get(action.name, {})
        was_function = (table.get("only_declared") or "application" in table) and not action.steps
        if function is None and not was_function:
            continue
        with closing(client.jobs(action=action.name, status=QUEUED, oldest_first=True)) as listed:
            jobs = list(islice((job for job in listed if not is_over(job)), limits.CHECKED_JOBS_MAX))
        broken = defaultdict[tuple[str, Fate], list[tuple[str, str]]](list)
        for job in jobs:
            problems = (
                find_problems(function, job, table) if function else [("", Fate.WAITS, "its function no longer exists")]
            )
            for name, fate, reason in islice(problems, 1):
                has_wait = fate in (Fate.WAITS, Fate.WAITS_AN_HOUR)
                broken[name, Fate.FAILS if has_wait and not is_application else fate].append((job.id, reason))
        for (_, fate), ((id, reason), *others) in broken.items():
            more = f" and {len(others)} more" if others else ""
            yield f"{action.name}: the new code does not fit the queued job {id}{more}: {reason}; {fate.value}"
        if len(jobs) == limits.CHECKED_JOBS_MAX:
            yield f"{action.name}: only the oldest {len(jobs)} queued jobs were checked against the new code"


def find_broken_schedules(
    client: Client, current: Mapping[str, Any], functions: Mapping[str, Function[..., Any, Any]]
) -> Iterator[str]:
    """Checks the schedules that the deployment leaves as they are, because they are not declared with the code."""
    renamed = {function.keys.get("renamed_from"): function for function in functions.values()}
    found = 0
    for cron in client.crons():
        function, table = functions.get(cron.action, renamed.get(cron.action)), current.get(cron.action, {})
        declared = (each.get("name", "") for each in table.get("schedules", ()) if not each.get("manual"))
        if function is None or cron.name in declared:
            continue
        # A placeholder has no value yet.
        problems = find_problems(function, v0.Job(parameters=cron.parameters, encodings=cron.encodings), table)
        problems = (each for each in problems if "{scheduled:" not in cron.parameters.entries.get(each[0], ""))
        for _, _, reason in islice(problems, 1):
            found += 1
            if found <= limits.NAMED_SCHEDULES_MAX:
                name = f"the schedule {cron.name!r}" if cron.name else "its unnamed schedule"
                yield f"{cron.action}: the new code does not fit {name}: {reason}; replace it with `schedule()`"
    if found > limits.NAMED_SCHEDULES_MAX:
        yield f"the new code does not fit {found - limits.NAMED_SCHEDULES_MAX} more schedules"


def find_problems(
    function: Function[..., Any, Any], job: v0.Job, old: Mapping[str, Any]
) -> Iterator[tuple[str, Fate, str]]:
    """Yields the parameters that do not fit a function, the decisive one first. `old` is its action."""
    parameters, names = job.parameters.entries, function._parameter_names
    label = f"{function.function.__name__}()"
    for name in sorted(parameters.keys() - names.keys()):
        yield name, Fate.WAITS, f"{label} no longer has the argument {name!r}"
    for name in (name for name in names if names[name] and name not in parameters):
        owner, shown = ("the task", name.removeprefix("with_")) if name in function._markers else (label, name)
        yield name, Fate.WAITS, f"{owner} now requires the argument {shown!r}: give it a default"
    given = function.signature.received(variables_of(parameters, job.encodings.entries))
    converters = function.signature.converters
    for name, text in given.items():
        try:
            converters[name].from_parameter(text)
        except TypeError as error:
            yield name, Fate.WAITS_AN_HOUR if text.encoding and not job.step else Fate.FAILS, str(error)
    for name, text in ((name, text) for name, text in given.items() if not text.encoding):
        before = old.get("parameters", {}).get(name, {}).get("description")
        if before not in (None, converters[name].description):
            yield (
                name,
                Fate.RUNS,
                f"{name!r} was {before} and has no encoding, so it is read as {converters[name].description}",
            )
        try:
            converters[name].from_parameter(text, drops_fields=False)
        except TypeError as error:
            yield name, Fate.RUNS, str(error)
