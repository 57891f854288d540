"""The code that a worker's process runs: one function, or a whole application."""

import functools
import os
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import ModuleType
from typing import Any

from . import _frameworks, _project, _revision
from . import _limits as limits
from ._control import Snooze
from ._declare import application_functions
from ._function import Function
from ._project import Project
from ._signature import DEPLOYED_ARGUMENTS, encoding_name, variable_name

AnyFunction = Function[..., Any, Any]


@dataclass(frozen=True)
class Target:
    """The function to run, as `MODULE:FUNCTION`. A step that gathers results also lists its arguments."""

    name: str
    plain: Sequence[str]
    gathered: Sequence[str]

    def load(self) -> list[AnyFunction]:
        return [find(self.name)]

    def describe(self) -> dict[str, object]:
        """Describes a step of an application, which this code can either run or not."""
        self.load()[0].signature.check_names(dict.fromkeys([*self.plain, *self.gathered]))
        return {"large_values": True, "files": watched_files([sys.modules[self.name.partition(":")[0]]])}

    def environment(self, variables: Mapping[str, str]) -> Mapping[str, str]:
        if not self.gathered:
            return variables
        # Such a step also gets the parameters of its run, which must not replace the function's defaults.
        given = {name: variables[name] for name in map(variable_name, [*self.plain, *self.gathered])}
        given |= {name: variables.get(name, "") for name in map(encoding_name, [*self.plain, *self.gathered])}
        for name in map(variable_name, self.gathered):
            given[name] = Path(given[name]).read_text(encoding="utf-8")
        return given

    def function(self, variables: Mapping[str, str]) -> AnyFunction:
        return find(self.name)

    def arguments(
        self, function: AnyFunction, variables: Mapping[str, str], environment: Mapping[str, str]
    ) -> dict[str, object]:
        if unknown := self.unknown_arguments(variables):
            raise TypeError(
                f"{self.name} on this worker has no argument {unknown[0]!r}, so it was not called: "
                "give the worker code that takes it, or correct the job with `stint job retry`"
            )
        return function.signature.arguments(environment)

    def unknown_arguments(self, variables: Mapping[str, str]) -> list[str]:
        """Returns the job's arguments that the loaded function does not take."""
        # An action that was written or edited by hand may have more parameters, for other purposes.
        unknown = unknown_arguments(self.name, variables.get(DEPLOYED_ARGUMENTS, ""))
        given = [name for name in unknown if variable_name(name) in variables]
        return [name for name in given if not self.gathered or name in (*self.plain, *self.gathered)]


class Application:
    def __init__(self, name: str, modules: Sequence[str]) -> None:
        self.name = name
        self._declared = Project(name, modules, Path.cwd())
        self._modules: list[ModuleType] = []
        self._functions: dict[str, AnyFunction] = {}

    def load(self) -> list[AnyFunction]:
        if not self._functions:
            # This worker's code may be older or newer than the declaration, and have other modules.
            own = _project.find_project(self._declared.directory)
            Project.running = own if own and own.name == self.name else self._declared
            self._modules = import_existing(Project.running.modules)
            for name, each in application_functions(self._modules).items():
                self._functions[name] = each.function
                self._functions.setdefault(str(each.function.keys.get("renamed_from") or name), each.function)
                # Read the signature once, and not in each forked process.
                _ = each.function.signature
            _frameworks.after_import()
        return list(self._functions.values())

    def describe(self) -> dict[str, object]:
        actions = {}
        for action, function in self._functions.items():
            names = function._parameter_names
            required = [name for name in names if names[name]]
            actions[action] = {"required": required, "optional": [name for name in names if not names[name]]}
        has = {action: function._traits for action, function in self._functions.items()}
        return {"actions": actions, "has": has, "large_values": True, "files": watched_files(self._modules)}

    def environment(self, variables: Mapping[str, str]) -> Mapping[str, str]:
        return variables

    def function(self, variables: Mapping[str, str]) -> AnyFunction:
        """Returns the job's function. The worker has checked it, but the files may have changed since."""
        if function := self._functions.get(variables["STINT_ACTION"]):
            required, allowed = parameter_variables(function)
            if required <= {name for name in variables if name.startswith("STINT_PARAM_")} <= allowed:
                return function
        raise Snooze(limits.OTHER_CODE_SNOOZE, f"this worker's code of {self.name} cannot run the job")

    def arguments(
        self, function: AnyFunction, variables: Mapping[str, str], environment: Mapping[str, str]
    ) -> dict[str, object]:
        """Lets a job wait for other code, if another version of the function has accepted its values."""
        arguments, attempt = {}, int(variables.get("STINT_ATTEMPT", "1"))
        for name, text in function.signature.received(environment).items():
            try:
                arguments[name] = function.signature.converters[name].from_parameter(text)
            except TypeError as error:
                if text.encoding and "STINT_STEP" not in variables and attempt <= limits.MISFIT_ATTEMPTS_MAX:
                    raise Snooze(limits.OTHER_CODE_SNOOZE * attempt, f"waiting for code that fits: {error}") from None
                raise
        return arguments

    def unknown_arguments(self, variables: Mapping[str, str]) -> list[str]:
        return []


Program = Target | Application


def import_existing(names: Sequence[str]) -> list[ModuleType]:
    modules = []
    for name in names:
        try:
            modules.append(_frameworks.import_jobs(name))
        except ModuleNotFoundError as error:
            if not f"{name}.".startswith(f"{error.name}.") or (name == names[-1] and not modules):
                raise
    return modules


def watched_files(modules: Sequence[ModuleType]) -> list[str]:
    """Returns the files whose change makes the worker load the code again. It may check only the first ones."""
    own = [os.path.realpath(module.__file__) for module in modules if module.__file__]
    files = dict.fromkeys([_project.FILE, *own, *(str(file) for _, file in _revision.project_files(modules))])
    return [name for name in files if name.isprintable()][: limits.WATCHED_FILES_MAX]


@functools.cache
def parameter_variables(function: AnyFunction) -> tuple[set[str], set[str]]:
    """Returns the variables of the required parameters, and those of all. Any job may have `stint_version`."""
    names = {"stint_version": False, **function._parameter_names}
    return {variable_name(name) for name in names if names[name]}, set(map(variable_name, names))


@functools.cache
def unknown_arguments(target: str, deployed: str) -> list[str]:
    return find(target).signature.unknown(deployed.split())


@functools.cache
def find(target: str) -> AnyFunction:
    module, _, name = target.partition(":")
    function = getattr(_frameworks.import_jobs(module), name, None)
    if not isinstance(function, Function):
        raise LookupError(f"{module} on this worker has no @stint.job {name!r}: deploy the code that was declared")
    # Read the signature once, and not in each forked process.
    _ = function.signature
    _frameworks.after_import()
    return function
