"""Generates a file for `stint apply` from the @stint.job functions of modules."""

import inspect
import os
from collections.abc import Iterable, Mapping
from datetime import timedelta
from types import ModuleType
from typing import Any

import tomli_w

from ._function import Function
from ._values import duration


def declarations(modules: Iterable[ModuleType], *, set: str, python: str, directory: str) -> str:
    actions: dict[str, object] = {}
    seen: dict[str, tuple[Function[..., Any, Any], str]] = {}
    for module in modules:
        # Not isinstance, which would evaluate the lazy proxies of web frameworks.
        found = {name: value for name, value in vars(module).items() if type(value) is Function}
        if not found:
            raise ValueError(f"{module.__name__} has no function with @stint.job")
        for name, function in found.items():
            target = f"{module.__name__}:{name}"
            first, first_target = seen.setdefault(function.name, (function, target))
            if first.function is not function.function:
                raise ValueError(f"{first_target} and {target} both define action {function.name!r}: set name= on one")
            actions[function.name] = action(first, [python, "-m", "stint", "run", first_target], directory)
    return tomli_w.dumps({"set": set, "exclusive": True, "actions": actions})


def action(function: Function[..., Any, Any], command: list[str], directory: str) -> object:
    keys = {
        "description": (inspect.getdoc(function.function) or "").partition("\n")[0] or None,
        "command": [word.replace("{", "{{").replace("}", "}}") for word in command],
        "working_dir": directory,
        "only_declared": True,
        "parameters": function.signature.declared() or None,
        **function.keys,
    }
    return to_toml(keys, f"actions.{function.name}")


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
