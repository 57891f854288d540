"""Converts arguments and results to and from JSON. Both sides validate them against the function's annotations."""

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
        self.result = Converter(f"{self._name}: the result", hints.get("return", Any))
        self._arguments: dict[str, Converter] = {}
        for name, parameter in self._signature.parameters.items():
            label = f"{self._name}: the argument {name!r}"
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"{label} is {parameter.kind.description}, but a job's arguments are passed by name")
            if not name.isascii() or variable_name(name) in map(variable_name, self._arguments):
                raise TypeError(f"{label} needs an ASCII name that is unique when case is ignored")
            self._arguments[name] = Converter(label, hints.get(name, Any))

    def declared(self) -> dict[str, dict[str, object]]:
        """Returns the action's `parameters` table. Default values stay in the function."""
        return {
            name: {"description": self._arguments[name].description, "required": parameter.default is parameter.empty}
            for name, parameter in self._signature.parameters.items()
        }

    def parameters(self, /, *args: object, **kwargs: object) -> dict[str, str]:
        return {name: self.parameter(name, value) for name, value in self._bind(args, kwargs).items()}

    def parameter(self, name: str, value: object) -> str:
        return self._arguments[name].to_parameter(value)

    def check_names(self, arguments: Mapping[str, object]) -> None:
        """Raises `TypeError` if an argument is missing or unknown."""
        self._bind((), arguments)

    def _bind(self, args: tuple[object, ...], kwargs: Mapping[str, object]) -> Mapping[str, object]:
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}: {error}") from None

    def arguments(self, environment: Mapping[str, str]) -> dict[str, object]:
        given = (name for name in self._arguments if variable_name(name) in environment)
        return {name: self._arguments[name].from_parameter(environment[variable_name(name)]) for name in given}


class Converter:
    """The converter for one argument or for the result."""

    def __init__(self, label: str, hint: Any) -> None:
        self._label, self.description = label, inspect.formatannotation(hint)
        try:
            self._adapter = TypeAdapter[Any](hint)
            schema = self._adapter.json_schema()
        except PydanticUserError as error:
            reason = error.message.partition(". ")[0]
            raise TypeError(f"{label} is {self.description}, which cannot be sent as JSON: {reason}") from None
        # Pydantic would serialize a secret as asterisks.
        if '"writeOnly": true' in json.dumps(schema):
            raise TypeError(f"{label} holds a secret, but jobs are not private: use {{secret:NAME}} in environment=")
        self._is_text = schema.get("type") == "string"

    def encode(self, value: object) -> bytes:
        with self._validation_errors():
            value = self._adapter.validate_python(value, strict=True)
            data = self._adapter.dump_json(value, warnings="error", round_trip=True, by_alias=True)
        # Reject here what the receiver would reject, while the caller can still fix it.
        self.decode(data)
        return data

    def decode(self, data: str | bytes) -> Any:
        with self._validation_errors():
            return self._adapter.validate_json(data, strict=True)

    def to_parameter(self, value: object) -> str:
        """Encodes a parameter. Strings are not quoted, matching how users write them in commands and schedules."""
        data = self.encode(value)
        return str(json.loads(data)) if self._is_text else data.decode()

    def from_parameter(self, text: str) -> Any:
        return self.decode(text if not self._is_text and is_json(text) else json.dumps(text))

    @contextmanager
    def _validation_errors(self) -> Iterator[None]:
        try:
            yield
        except ValidationError as error:
            problems = "; ".join(
                "".join(f"{part}: " for part in each["loc"]) + f"{each['msg']}, not {each['input']!r:.60}"
                for each in error.errors()[: limits.PROBLEMS_MAX]
            )
            raise TypeError(f"{self._label} must be {self.description}: {problems}") from None
        except ValueError as error:
            raise TypeError(f"{self._label} cannot be sent as JSON: {error}") from None


def variable_name(name: str) -> str:
    return f"STINT_PARAM_{name.upper()}"


def is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError:
        return False
    return True
