"""Composes functions and other actions into a workflow, which `python -m stint declare` writes as steps."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from types import GenericAlias
from typing import Any, Literal, Optional

from . import _values as values
from ._client import AsyncClient
from ._converter import Converter, Encoded
from ._function import Function
from ._project import Project
from ._submitter import Submitter

When = Literal["success", "failure", "always", "none_failed"]


@dataclass(frozen=True)
class Value:
    """A value that is known only during a run. Indexing selects a field or an element of its JSON."""

    placeholder: str

    # Without this, `__getitem__` would make the value an endless iterable.
    __iter__ = None

    def __getitem__(self, key: str | int) -> "Value":
        if self.placeholder.partition(".")[0] != "item" and not self.placeholder.startswith("result:"):
            raise TypeError(f"{{{self.placeholder}}} is text: only results and items have fields")
        if not re.fullmatch(r"[A-Za-z0-9_-]+" if isinstance(key, str) else r"\d+", str(key)):
            raise ValueError(f"{key!r} cannot be selected: use a name of letters, digits, _ and -, or an index from 0")
        return Value(f"{self.placeholder}.{key}")


ITEM = Value("item")
SCHEDULED_DATE = Value("scheduled:date")
SCHEDULED_TIME = Value("scheduled:time")


@dataclass(frozen=True)
class Step(Value):
    """A step of a workflow. As an argument, it stands for the step's result."""

    name: str
    # The step's table in the jobs file.
    table: Mapping[str, object]
    function: Function[..., Any, Any] | None = None
    arguments: tuple[str, ...] = ()
    # The arguments that receive the gathered results of a `for_each` step.
    gathered: tuple[str, ...] = ()


class Workflow(Submitter[..., Any]):
    """An action with steps. `keys` are the other keys of `[actions.NAME]`, which `stint apply` validates."""

    def __init__(self, name: str, **keys: object) -> None:
        if derived := keys.keys() & {"steps", "parameters"}:
            raise TypeError(f"workflow {name!r}: `{min(derived)}` is derived from calls of its methods; remove it")
        super().__init__(name)
        self.keys = keys
        self.parameters: dict[str, Mapping[str, object]] = {}
        self.steps: dict[str, Step] = {}
        # The converters of the arguments that take each parameter whole.
        self._converters: dict[str, list[Converter]] = {}
        # The action of the step whose result is that of a run, and whether it runs for each item.
        self._last: tuple[object, bool] = "", False

    def parameter(self, name: str, **keys: object) -> Value:
        """Declares a parameter of the workflow, with keys such as `default` or `required`, and returns its value."""
        self.parameters[name] = keys
        return Value(name)

    def step(
        self,
        action: "Function[..., Any, Any] | Workflow | str",
        arguments: Mapping[str, object] | None = None,
        *,
        name: str = "",
        after: Iterable[Step] = (),
        when: When | None = None,
        may_fail: bool = False,
        skip_exit_codes: Iterable[int] = (),
        for_each: Value | None = None,
        max_running: int | None = None,
    ) -> Step:
        """Adds a step that runs a function or another action. It waits for the steps whose results it reads."""
        target = action if isinstance(action, str) else action.name
        function, arguments = action if isinstance(action, Function) else None, arguments or {}
        constants = {key: value for key, value in arguments.items() if not isinstance(value, Value)}
        if function:
            function.signature.check_names(arguments)
            constants = {key: function.signature.parameter(key, value) for key, value in constants.items()}
        elif isinstance(action, Workflow):
            constants = {key: action._constant(key, value) for key, value in constants.items()}
        for key, value in arguments.items():
            if isinstance(value, Value) and value.placeholder in self.parameters:
                inner = action._converters.get(key, []) if isinstance(action, Workflow) else []
                own = [function.signature.converters[key]] if function else inner
                self._converters.setdefault(value.placeholder, []).extend(own)
        parameters = {key: self._template(constants.get(key, value)) for key, value in arguments.items()}
        encodings = {key: text.encoding for key, text in constants.items() if isinstance(text, Encoded)}
        table: dict[str, object] = {
            "action": target,
            "may_fail": may_fail or None,
            "skip_exit_codes": list(skip_exit_codes) or None,
            "for_each": for_each and self._template(for_each),
            "max_running": max_running,
            "parameters": parameters or None,
            "encodings": encodings or None,
        }
        gathered = tuple(key for key, value in arguments.items() if isinstance(value, Step) and is_fan_out(value))
        name = name or target
        table |= self._order(after, when)
        step = self._add(Step(f"result:{name}", name, table, function, tuple(arguments), gathered))
        if when not in ("failure", "always"):
            self._last = action, for_each is not None
        return step

    def approval(
        self,
        name: str,
        message: str = "",
        *,
        timeout: values.Duration | None = None,
        after: Iterable[Step] = (),
        when: When | None = None,
    ) -> Step:
        """Adds a step that waits for a person or an event. Its value is the `result` of `approve`."""
        table = {"approval": {"message": message or None, "timeout": timeout}, **self._order(after, when)}
        return self._add(Step(f"result:{name}", name, table))

    def encode(self, /, *args: object, **kwargs: object) -> dict[str, str]:
        """Encodes the arguments of a run, and checks each against the functions that take it."""
        if args:
            raise TypeError(f"workflow {self.name!r} takes its arguments by name")
        if unknown := kwargs.keys() - self.parameters.keys():
            raise TypeError(f"workflow {self.name!r} has no parameter {min(unknown)!r}: declare it with parameter()")
        parameters: dict[str, str] = {}
        for name, value in kwargs.items():
            first, *others = self._converters.get(name) or [Converter(f"workflow {self.name!r}: {name!r}", Any)]
            parameters[name] = first.to_parameter(value, is_bare=True)
            for other in others:
                other.from_parameter(parameters[name])
        return parameters

    def _constant(self, name: str, value: object) -> object:
        """Encodes an argument of a nested run. A string that is not of the right type is read as in a jobs file."""
        try:
            return self.encode(**{name: value})[name]
        except TypeError:
            if isinstance(value, str):
                return value
            raise

    def _has_large_values(self) -> bool:
        return bool(self.keys.get("large_values"))

    def _result_hint(self) -> Any:
        action, is_list = self._last
        hint = action._result_hint() if isinstance(action, Workflow) else Any
        if isinstance(action, Function) and not action._policy.ignores_result:
            hint = action.signature.result.hint
        # A skipped item or step has no result.
        hint = Optional[hint]  # noqa: UP045
        return GenericAlias(list, hint) if is_list else hint

    def _decode(self, result: bytes, encoding: str) -> Any:
        converter = Converter(f"workflow {self.name!r}: the result", self._result_hint())
        return converter.from_result(result, encoding) if result else None

    def _eager_client(self, *, is_blocking: bool) -> AsyncClient:
        raise TypeError(f"workflow {self.name!r} cannot run in eager mode: test it with stint_cluster")

    def _is_being_deployed(self) -> bool:
        return Project.running is not None and any(
            step.function and Project.running.has(step.function.function) for step in self.steps.values()
        )

    def _add(self, step: Step) -> Step:
        if self.steps.setdefault(step.name, step) is not step:
            raise ValueError(f"workflow {self.name!r} already has a step {step.name!r}: pass name= to the second one")
        return step

    def _order(self, after: Iterable[Step], when: When | None) -> dict[str, object]:
        return {"after": [self._own(step).name for step in after] or None, "when": when}

    def _own(self, step: Step) -> Step:
        if self.steps.get(step.name) is not step:
            raise ValueError(f"step {step.name!r} belongs to another workflow than {self.name!r}")
        return step

    def _template(self, value: object) -> str:
        if isinstance(value, Value):
            return f"{{{(self._own(value) if isinstance(value, Step) else value).placeholder}}}"
        if not isinstance(value, str):
            raise TypeError(f"workflow {self.name!r}: expected a str or a value of the run, got {value!r}")
        return re.sub(r"\{[A-Za-z0-9_.:-]+\}", r"{\g<0>}", value)


def is_fan_out(step: Step) -> bool:
    return step.table.get("for_each") is not None
