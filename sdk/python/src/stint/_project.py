"""Reads the application that a project declares under `[tool.stint]` in `pyproject.toml`."""

import functools
import os
import sys
import tomllib
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, ClassVar

from . import _limits as limits
from ._frameworks import DJANGO_SETTINGS

FILE = "pyproject.toml"
DJANGO_QUEUES = "stint.django.queues"


@dataclass(frozen=True)
class Project:
    name: str
    modules: Sequence[str]
    directory: Path
    # The other keys of `[applications.NAME]`.
    defaults: Mapping[str, Any] = field(default_factory=dict)
    exact_arguments: bool = True

    # The application whose jobs this process runs.
    running: ClassVar["Project | None"] = None

    def has(self, function: Callable[..., object]) -> bool:
        """Returns whether one of the modules has this function with `@stint.job`."""
        loaded = (vars(sys.modules[name]) for name in self.modules if name in sys.modules)
        # Checking the type first leaves the lazy proxies of web frameworks alone.
        jobs = (each for names in loaded for each in names.values() if type(each).__module__ == "stint._function")
        return function.__module__ in self.modules or any(each.function is function for each in jobs)


def find_project(start: Path) -> Project | None:
    """Returns the application of the nearest `pyproject.toml` at or above `start`."""
    file = next((each / FILE for each in (start, *start.parents) if os.access(each / FILE, os.R_OK)), None)
    # A file without the table does not have to be valid.
    if file is None or "stint" not in (text := file.read_text(encoding="utf-8-sig", errors="replace")):
        return None
    try:
        table = tomllib.loads(text).get("tool", {}).get("stint")
    except tomllib.TOMLDecodeError as error:
        raise ValueError(f"{file}: {error}") from None
    match table:
        case None:
            return None
        case {"name": str(name), "modules": [_, *_] as modules, **defaults} if {*map(type, modules)} == {str}:
            if not isinstance(is_exact := defaults.pop("exact_arguments", True), bool):
                raise ValueError(f"{file}: exact_arguments must be true or false, not {is_exact!r}")
            return Project(name, modules, file.parent, {str(key): value for key, value in defaults.items()}, is_exact)
    raise ValueError(f'{file}: [tool.stint] needs a name and modules, as in name = "shop" and modules = ["shop.jobs"]')


def current_project() -> Project | None:
    """Returns the application of a process that submits jobs. An invalid file is left for `deploy` to report."""
    with suppress(OSError, ValueError):
        return Project.running or find_near(os.getcwd())
    return None


def project_of(function: Callable[..., object]) -> Project | None:
    """Returns the application that has a function. Its caller may run in any directory."""
    if (project := current_project()) and project.has(function):
        return project
    if file := getattr(sys.modules.get(function.__module__), "__file__", None):
        with suppress(OSError, ValueError):
            project = find_near(os.path.dirname(file))
    return project if project and project.has(function) else None


@functools.lru_cache(limits.PROJECT_DIRECTORIES_MAX)
def find_near(directory: str) -> Project | None:
    settings = getattr(sys.modules.get(os.environ.get(DJANGO_SETTINGS, "")), "__file__", None)
    return find_project(Path(directory)) or (find_project(Path(settings).parent) if settings else None)
