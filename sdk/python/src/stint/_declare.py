"""Generates a file for `stint apply` from the @stint.job functions and the workflows of modules."""

import inspect
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from types import ModuleType
from typing import Any

import tomli_w

from . import _frameworks, _revision
from . import _limits as limits
from ._converter import Encoded
from ._function import DERIVED, Function
from ._project import DJANGO_QUEUES, Project
from ._signature import DEPLOYED_ARGUMENTS, Signature
from ._values import duration
from ._workflow import Step, Workflow

# The keys that apply to the jobs of an action as a whole, and that a step's own command cannot have.
NOT_FOR_STEPS = {"schedules", "notify", "late", "slow", "expect_every", "renamed_from"}


@dataclass(frozen=True)
class Declared:
    function: Function[..., Any, Any]
    # The function as `MODULE:NAME`.
    target: str


def find_functions(modules: Iterable[ModuleType]) -> dict[str, Declared]:
    """Returns the functions of these modules by the names of their actions."""
    found: dict[str, Declared] = {}
    for module in modules:
        # Not isinstance, which would evaluate the lazy proxies of web frameworks.
        if not any(type(value) in (Function, Workflow) for value in vars(module).values()):
            raise ValueError(f"{module.__name__} has no function with @stint.job")
        for name, function in vars(module).items():
            if type(function) is Function:
                target = f"{module.__name__}:{name}"
                first = found.setdefault(function.name, Declared(function, target))
                if first.function.function is not function.function:
                    raise ValueError(
                        f"{first.target} and {target} both define action {function.name!r}: set name= on one"
                    )
    return found


def declarations(
    modules: Sequence[ModuleType],
    *,
    set: str,
    python: str,
    directory: str,
    revision: str | None = None,
    environment: Mapping[str, str] | None = None,
) -> str:
    functions = find_functions(modules)
    common = {**(environment or {}), _revision.VARIABLE: revision or _revision.fingerprint(modules)}
    processes: dict[Callable[..., Any], ProcessKeys] = {}
    actions: dict[str, object] = {}
    for name, each in functions.items():
        own = each.function.keys.get("environment") or {}
        process = processes[each.function.function] = ProcessKeys(
            [python, "-m", "stint", "run", each.target],
            {"working_dir": directory, **each.function.keys},
        )
        arguments = {DEPLOYED_ARGUMENTS: " ".join(each.function.signature.declared()) or None}
        process.keys["environment"] = {**common, **arguments, **own} if isinstance(own, Mapping) else own
        actions[name] = action(each.function, process)
    add_workflows(actions, modules, processes)
    return tomli_w.dumps({"set": set, **file_defaults(), "actions": actions})


def application_functions(modules: Sequence[ModuleType]) -> dict[str, Declared]:
    """Like `find_functions`, with an action for each Django task."""
    found = find_functions(modules)
    for queues in (module for module in modules if module.__name__ == DJANGO_QUEUES):
        found |= {each.name: Declared(each, "") for backend in queues.backends for each in backend._task_functions()}
    return found


def application_declarations(
    project: Project,
    modules: Sequence[ModuleType],
    *,
    set: str,
    python: str,
    directory: str,
    revision: str | None = None,
    environment: Mapping[str, str] | None = None,
) -> str:
    if derived := project.defaults.keys() & DERIVED:
        raise ValueError(f"[tool.stint]: `{min(derived)}` is derived from the functions; remove it")
    run = [python, "-m", "stint", "run"]
    application = {
        "command": escaped([*run, f"--application={project.name}", ",".join(project.modules)]),
        "working_dir": directory,
        "code_revision": revision or _revision.fingerprint(modules),
        "describe": True,
        "large_values": True,
        "reuse": limits.TASK_REUSE,
        "preload": True,
        **project.defaults,
        "environment": {**project.defaults.get("environment", {}), **(environment or {})} or None,
    }
    processes: dict[Callable[..., Any], ProcessKeys] = {}
    actions: dict[str, object] = {}
    shared_limits = {}
    for name, each in application_functions(modules).items():
        function = each.function
        keys = {"application": project.name, **concurrency_keys(function, project), **function.keys}
        processes[function.function] = ProcessKeys([*run, each.target], keys)
        parameters = function.signature.declared() | {marker: {"required": False} for marker in function._markers}
        # The cluster accepts undeclared parameters, because callers and workers may be newer than the declaration.
        own = {"command": None, "only_declared": None, "parameters": parameters or None}
        actions[name] = action(function, ProcessKeys([], {**own, "code_needs": function._traits or None, **keys}))
        shared_limits[name] = function._shared_limit or None
    add_workflows(actions, modules, processes)
    tables = {"applications": {project.name: application}, "limits": shared_limits, "actions": actions}
    converted = {key: value for key, table in tables.items() if (value := to_toml(table, key))}
    return tomli_w.dumps({"set": set, **file_defaults(), **converted})


def concurrency_keys(function: Function[..., Any, Any], project: Project) -> dict[str, object]:
    """Returns the keys that follow from `concurrency`. Only an `async def` shares its process, which needs no fork."""
    keys = {**project.defaults, **function.keys}
    if keys.get("concurrency", 1) == 1:
        return {}
    if not inspect.iscoroutinefunction(function.function):
        return {"concurrency": 1}
    return {"preload": False, "reuse": keys.get("reuse", 0)}


def file_defaults() -> dict[str, object]:
    zone = _frameworks.time_zone()
    return {"defaults": {"time_zone": zone}} if zone else {}


def add_workflows(
    actions: dict[str, object], modules: Sequence[ModuleType], processes: Mapping[Callable[..., Any], "ProcessKeys"]
) -> None:
    workflows = (value for module in modules for value in vars(module).values() if type(value) is Workflow)
    for workflow in dict.fromkeys(workflows):
        if workflow.name in actions:
            raise ValueError(f"a workflow and another function or workflow both define action {workflow.name!r}")
        steps = {name: step_table(step, processes) for name, step in workflow.steps.items()}
        keys = {**workflow.keys, "parameters": workflow.parameters or None, "steps": steps}
        actions[workflow.name] = to_toml(keys, f"actions.{workflow.name}")


@dataclass(frozen=True)
class ProcessKeys:
    """The command that runs a function, and the other keys of its action."""

    command: list[str]
    keys: dict[str, object]


def action(function: Function[..., Any, Any], process: ProcessKeys) -> object:
    keys = {
        "description": (inspect.getdoc(function.function) or "").partition("\n")[0] or None,
        "command": escaped(process.command),
        "only_declared": True,
        "parameters": function.signature.declared() or None,
        **process.keys,
    }
    if isinstance(schedules := keys.get("schedules"), list | tuple) and not function.function.__module__.startswith(
        "stint."
    ):
        keys["schedules"] = [encoded_schedule(each, function.signature) for each in schedules]
    return to_toml(keys, f"actions.{function.name}")


def encoded_schedule(table: object, signature: Signature) -> object:
    """Encodes the parameters of a declared schedule, so that later code cannot misread the jobs that it creates."""
    if not (isinstance(table, Mapping) and isinstance(given := table.get("parameters"), Mapping)):
        return table
    parameters = {name: signature.scheduled(name, value) for name, value in given.items()}
    encodings = {name: text.encoding for name, text in parameters.items() if isinstance(text, Encoded)}
    return {**table, "parameters": parameters, "encodings": encodings or None}


def step_table(step: Step, processes: Mapping[Callable[..., Any], ProcessKeys]) -> Mapping[str, object]:
    if step.function is None:
        return step.table
    if (process := processes.get(step.function.function)) is None:
        raise ValueError(f"step {step.name!r} runs a function that is not declared: add its module to the command")
    if not step.gathered:
        return step.table
    # Gathered results arrive as a path. The step gets its own command for reading it, so that a client that submits the
    # function's action can never make it read a file.
    options = [f"--{'gathered' if name in step.gathered else 'argument'}={name}" for name in step.arguments]
    keys = {key: value for key, value in process.keys.items() if key not in NOT_FOR_STEPS}
    own = {key: value for key, value in step.table.items() if key != "action" and value is not None}
    return {"command": escaped(process.command + options), **keys, **own}


def escaped(command: list[str]) -> list[str]:
    return [word.replace("{", "{{").replace("}", "}}") for word in command]


def to_toml(value: object, key: str) -> object:
    """Converts a value to TOML types. Keys whose value is `None` are omitted."""
    match value:
        case str() | int() | float():
            return value
        case Function() | Workflow():
            return value.name
        case timedelta():
            return duration(value)
        case os.PathLike():
            return os.fspath(value)
        case Mapping():
            return {name: to_toml(each, f"{key}.{name}") for name, each in value.items() if each is not None}
        case list() | tuple():
            return [to_toml(each, key) for each in value]
    raise TypeError(f"{key} has the unsupported type {type(value).__name__}: use a string, number, list or dict")
