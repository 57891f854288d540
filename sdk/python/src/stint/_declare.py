"""The functions of modules as a file for `stint apply`."""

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
        # Not isinstance, which would wake the lazy proxies of web frameworks.
        found = {name: value for name, value in vars(module).items() if type(value) is Function}
        if not found:
            raise ValueError(f"{module.__name__} has no function with @stint.job")
        for name, function in found.items():
            target = f"{module.__name__}:{name}"
            first, its_target = seen.setdefault(function.name, (function, target))
            if first.function is not function.function:
                raise ValueError(f"{its_target} and {target} are both the action {function.name!r}: give one a name=")
            actions[function.name] = action(first, [python, "-m", "stint", "run", its_target], directory)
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
    return plain(keys, f"actions.{function.name}")


def plain(value: object, key: str) -> object:
    """A value as TOML has it. `None` leaves its key out."""
    match value:
        case str() | int() | float():
            return value
        case timedelta():
            return duration(value)
        case os.PathLike():
            return os.fspath(value)
        case Mapping():
            return {name: plain(each, f"{key}.{name}") for name, each in value.items() if each is not None}
        case list() | tuple():
            return [plain(each, key) for each in value]
    raise TypeError(f"{key} is {type(value).__name__}: write it as a text, a number, a list or a dict")
