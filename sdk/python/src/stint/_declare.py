"""Generates a file for `stint apply` from the @stint.job functions and the workflows of modules."""

import inspect
import os
from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from types import ModuleType
from typing import Any

import tomli_w

from ._function import Function
from ._values import duration
from ._workflow import Step, Workflow

# The keys that apply to the jobs of an action as a whole, and that a step's own command cannot have.
NOT_FOR_STEPS = {"schedules", "notify", "late", "slow", "expect_every"}


def declarations(modules: Iterable[ModuleType], *, set: str, python: str, directory: str) -> str:
    actions: dict[str, object] = {}
    seen: dict[str, tuple[Function[..., Any, Any], str]] = {}
    workflows: list[Workflow] = []
    for module in modules:
        # Not isinstance, which would evaluate the lazy proxies of web frameworks.
        found = {name: value for name, value in vars(module).items() if type(value) is Function}
        composed = [value for value in vars(module).values() if type(value) is Workflow]
        workflows += [each for each in dict.fromkeys(composed) if each not in workflows]
        if not found and not composed:
            raise ValueError(f"{module.__name__} has no function with @stint.job")
        for name, function in found.items():
            target = f"{module.__name__}:{name}"
            first, first_target = seen.setdefault(function.name, (function, target))
            if first.function is not function.function:
                raise ValueError(f"{first_target} and {target} both define action {function.name!r}: set name= on one")
            actions[function.name] = action(first, [python, "-m", "stint", "run", first_target], directory)
    commands = {function.function: [python, "-m", "stint", "run", target] for function, target in seen.values()}
    for workflow in workflows:
        if workflow.name in actions:
            raise ValueError(f"a workflow and another function or workflow both define action {workflow.name!r}")
        steps = {name: step_table(step, commands, directory) for name, step in workflow.steps.items()}
        keys = {**workflow.keys, "parameters": workflow.parameters or None, "steps": steps}
        actions[workflow.name] = to_toml(keys, f"actions.{workflow.name}")
    return tomli_w.dumps({"set": set, "exclusive": True, "actions": actions})


def action(function: Function[..., Any, Any], command: list[str], directory: str) -> object:
    keys = {
        "description": (inspect.getdoc(function.function) or "").partition("\n")[0] or None,
        "command": escaped(command),
        "working_dir": directory,
        "only_declared": True,
        "parameters": function.signature.declared() or None,
        **function.keys,
    }
    return to_toml(keys, f"actions.{function.name}")


def step_table(step: Step, commands: Mapping[Callable[..., Any], list[str]], directory: str) -> Mapping[str, object]:
    if step.function is None:
        return step.table
    if (command := commands.get(step.function.function)) is None:
        raise ValueError(f"step {step.name!r} runs a function that is not declared: add its module to the command")
    if not step.gathered:
        return step.table
    # Gathered results arrive as a path. The step gets its own command for reading it, so that a client that submits the
    # function's action can never make it read a file.
    options = [f"--{'gathered' if name in step.gathered else 'argument'}={name}" for name in step.arguments]
    keys = {key: value for key, value in step.function.keys.items() if key not in NOT_FOR_STEPS}
    own = {key: value for key, value in step.table.items() if key != "action" and value is not None}
    return {"command": escaped(command + options), "working_dir": directory, **keys, **own}


def escaped(command: list[str]) -> list[str]:
    return [word.replace("{", "{{").replace("}", "}}") for word in command]


def to_toml(value: object, key: str) -> object:
    """Converts a value to TOML types. Keys whose value is `None` are omitted."""
    match value:
        case str() | int() | float():
            return value
        case timedelta():
            return duration(value)
        case os.PathLike():
            return os.fspath(value)
        case Mapping():
            return {name: to_toml(each, f"{key}.{name}") for name, each in value.items() if each is not None}
        case list() | tuple():
            return [to_toml(each, key) for each in value]
    raise TypeError(f"{key} has the unsupported type {type(value).__name__}: use a string, number, list or dict")
