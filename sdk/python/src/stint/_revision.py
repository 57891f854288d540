"""Computes a fingerprint of the deployed code. It is part of each action, so changed code retires warm processes."""

import hashlib
import os
import site
import sys
import sysconfig
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import ModuleType

from . import _limits as limits

VARIABLE = "PYTHON_CODE_REVISION"


def fingerprint(modules: Iterable[ModuleType]) -> str:
    """Hashes the project's Python files and the installed packages' versions, but not where they are."""
    parts = [
        f"{file.relative_to(root.parent)} {hashlib.sha256(file.read_bytes()).hexdigest()}"
        for root, file in project_files(modules)
        if os.access(file, os.R_OK)
    ]
    parts += [path.name for entry in set(sys.path) for path in Path(entry).glob("*.dist-info")]
    text = "\n".join(sorted(set(parts))).encode(errors="backslashreplace")
    return hashlib.sha256(text).hexdigest()[: limits.REVISION_DIGITS]


def project_files(modules: Iterable[ModuleType]) -> list[tuple[Path, Path]]:
    """Returns the project's Python files, each after the top-level package or module that it belongs to."""
    library_paths = [Path(path).resolve() for path in library_directories()]

    def is_library(path: Path) -> bool:
        return any(path.is_relative_to(library) for library in library_paths)

    # A function can import any part of the project when it runs, so the modules that are loaded now are not enough.
    roots = {root for module in modules for root in top_level_paths(module.__name__)}
    for directory in {root.parent for root in roots if not is_library(root)}:
        roots |= {path for path in directory.iterdir() if path.suffix == ".py" or os.path.isfile(path / "__init__.py")}
    loaded = [name for name in list(sys.modules) if "." not in name and name != "__main__"]
    roots |= {root for name in loaded for root in top_level_paths(name) if not is_library(root)}
    return [(root, file) for root in sorted(roots) for file in python_files(root)]


def library_directories() -> list[str]:
    return [*site.getsitepackages(), site.getusersitepackages(), sysconfig.get_path("stdlib")]


def top_level_paths(name: str) -> list[Path]:
    """Returns the file or the directories of the top-level module that a loaded module belongs to."""
    # Not getattr, which would run the code of lazy modules.
    attributes = getattr(sys.modules.get(name.partition(".")[0]), "__dict__", {})
    paths = list(attributes.get("__path__") or [attributes.get("__file__")])
    return [Path(path).resolve() for path in paths if isinstance(path, str)]


def python_files(root: Path) -> Iterator[Path]:
    if root.is_file():
        yield root
    for directory, subdirectories, names in os.walk(root):
        subdirectories[:] = [name for name in subdirectories if name.isidentifier() and name != "node_modules"]
        yield from (Path(directory, name) for name in names if name.endswith(".py"))
