"""Generates a file for `stint apply` from the @stint.job functions and the workflows of modules."""

import inspect
import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta
from types import ModuleType
from typing import Any

import tomli_w

from . import _revision
from ._function import Function
from ._signature import DEPLOYED_ARGUMENTS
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
    workflows = (value for module in modules for value in vars(module).values() if type(value) is Workflow)
    for workflow in dict.fromkeys(workflows):
        if workflow.name in actions:
            raise ValueError(f"a workflow and another function or workflow both define action {workflow.name!r}")
        steps = {name: step_table(step, processes) for name, step in workflow.steps.items()}
        keys = {**workflow.keys, "parameters": workflow.parameters or None, "steps": steps}
        actions[workflow.name] = to_toml(keys, f"actions.{workflow.name}")
    return tomli_w.dumps({"set": set, "exclusive": True, "actions": actions})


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
    return to_toml(keys, f"actions.{function.name}")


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
