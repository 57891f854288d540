"""Gives each Django task of an application its own action, so that lists and statistics show its name.

A job has an empty parameter `with_NAME` for each argument of the call. The cluster compares those with the code of
each worker. A task that has no action yet runs as its queue's action.
"""

import importlib
import inspect
import sys
from collections.abc import Mapping, Sequence
from typing import Any

from .. import _limits as limits
from .._function import Function

# The keys that describe the queue's own action, and not its tasks.
OF_QUEUE = {"schedules", "expect_every", "renamed_from", "description"}

# The tasks that this process has defined, by their import paths.
defined: dict[str, Any] = {}


def action_name(queue: Function[..., Any, Any], task: Any) -> str | None:
    """Returns the name of a task's action, if it can have one. A concurrency key cannot span actions."""
    name = f"{queue.name}.{task.module_path}"
    return None if "concurrency_key" in queue.keys or len(name.encode()) > limits.NAME_BYTES_MAX else name


def markers(task: Any, args: Sequence[object], kwargs: Mapping[str, object]) -> dict[str, str] | None:
    """Returns the parameters that name a call's arguments, or `None` for a call that can only fail."""
    try:
        return {f"with_{name}": "" for name in signature_of(task).bind(*args, **kwargs).arguments}
    except TypeError:
        return None


def functions_of(
    queue: Function[..., Any, Any], options: Mapping[str, Any], tasks: Sequence[Any]
) -> list[Function[..., Any, Any]]:
    """Returns the functions of a queue and of its tasks. They share the queue's limit."""
    keys = {**options, "tags": [*options.get("tags", ()), queue.name]}
    if limit := {str(key): keys.pop(key) for key in ("max_running", "rate", "burst") if key in keys}:
        uses = keys.get("uses", ())
        keys["uses"] = [*([uses] if isinstance(uses, str) else uses), queue.name]
    functions = [own := queue.options()]
    own.keys, own._shared_limit = keys, limit
    for task in tasks:
        if name := action_name(queue, task):
            functions.append(function := queue.options())
            description = (inspect.getdoc(task.func) or "").partition("\n")[0] or None
            function.name = name
            function.keys = {key: keys[key] for key in keys if key not in OF_QUEUE} | {"description": description}
            function._markers = {
                f"with_{name}": each.default is each.empty and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
                for name, each in signature_of(task).parameters.items()
            }
    return functions


def signature_of(task: Any) -> inspect.Signature:
    # From Python 3.14, an annotation may name what is imported only for type checkers. Only the names matter here.
    lazy = (
        {"annotation_format": importlib.import_module("annotationlib").Format.FORWARDREF}
        if sys.version_info >= (3, 14)
        else {}
    )
    parameters = list(inspect.signature(task.func, **lazy).parameters.values())
    return inspect.Signature(parameters[1:] if task.takes_context else parameters)
