"""Arguments and results as JSON, checked against the annotations of a function by whoever sends and receives them."""

import inspect
import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any, get_type_hints

from pydantic import PydanticUserError, TypeAdapter, ValidationError

from . import _limits as limits


class Signature:
    def __init__(self, function: Callable[..., Any]) -> None:
        self._signature, self._name = inspect.signature(function), f"{function.__name__}()"
        hints = get_type_hints(function, include_extras=True)
        self.result = Value(f"{self._name}: the result", hints.get("return", Any))
        self._arguments: dict[str, Value] = {}
        for name, parameter in self._signature.parameters.items():
            what = f"{self._name}: the argument {name!r}"
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"{what} is {parameter.kind.description}; a job gets each argument by its name")
            if not name.isascii() or variable(name) in map(variable, self._arguments):
                raise TypeError(f"{what} needs a name in ASCII that differs from the others in more than case")
            self._arguments[name] = Value(what, hints.get(name, Any))

    def declared(self) -> dict[str, dict[str, object]]:
        """The `parameters` of its action. Defaults stay with the function."""
        return {
            name: {"description": self._arguments[name].description, "required": parameter.default is parameter.empty}
            for name, parameter in self._signature.parameters.items()
        }

    def parameters(self, /, *args: object, **kwargs: object) -> dict[str, str]:
        try:
            given = self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}: {error}") from None
        return {name: self._arguments[name].to_parameter(value) for name, value in given.items()}

    def arguments(self, environment: Mapping[str, str]) -> dict[str, object]:
        given = (name for name in self._arguments if variable(name) in environment)
        return {name: self._arguments[name].from_parameter(environment[variable(name)]) for name in given}


class Value:
    """One argument, or the result."""

    def __init__(self, what: str, hint: Any) -> None:
        self._what, self.description = what, inspect.formatannotation(hint)
        try:
            self._adapter = TypeAdapter[Any](hint)
            schema = self._adapter.json_schema()
        except PydanticUserError as error:
            why = error.message.partition(". ")[0]
            raise TypeError(f"{what} is {self.description}, which cannot be sent as JSON: {why}") from None
        # Pydantic would send stars in its place.
        if '"writeOnly": true' in json.dumps(schema):
            raise TypeError(f"{what} holds a secret, and jobs are readable: use {{secret:NAME}} in environment=")
        self._is_text = schema.get("type") == "string"

    def encode(self, value: object) -> bytes:
        with self._checking():
            value = self._adapter.validate_python(value, strict=True)
            data = self._adapter.dump_json(value, warnings="error", round_trip=True, by_alias=True)
        # What the other side would refuse is refused here, where it can be mended.
        self.decode(data)
        return data

    def decode(self, data: str | bytes) -> Any:
        with self._checking():
            return self._adapter.validate_json(data, strict=True)

    def to_parameter(self, value: object) -> str:
        """What is always a text has no quotes, as people write it on the command line and in schedules."""
        data = self.encode(value)
        return str(json.loads(data)) if self._is_text else data.decode()

    def from_parameter(self, text: str) -> Any:
        return self.decode(text if not self._is_text and is_json(text) else json.dumps(text))

    @contextmanager
    def _checking(self) -> Iterator[None]:
        try:
            yield
        except ValidationError as error:
            problems = "; ".join(
                "".join(f"{part}: " for part in each["loc"]) + f"{each['msg']}, not {each['input']!r:.60}"
                for each in error.errors()[: limits.PROBLEMS_MAX]
            )
            raise TypeError(f"{self._what} must be {self.description}: {problems}") from None
        except ValueError as error:
            raise TypeError(f"{self._what} cannot be sent as JSON: {error}") from None


def variable(name: str) -> str:
    return f"STINT_PARAM_{name.upper()}"


def is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError:
        return False
    return True
