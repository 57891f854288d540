"""The arguments and the result of a function, each with the converter for its annotation."""

import inspect
import json
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, get_type_hints

from ._control import NoRetry
from ._converter import Converter, Encoded, is_plain

# The variable in which a declaration lists the arguments of the function that was deployed.
DEPLOYED_ARGUMENTS = "PYTHON_CODE_ARGUMENTS"


class Signature:
    def __init__(self, function: Callable[..., Any], key_names: Collection[str] = (), *, is_exact: bool = True) -> None:
        """`key_names` are the arguments in the concurrency key, for which equal values must have equal text.

        With `is_exact`, every change of a value is refused, and not only a loss.
        """
        self._key_names = key_names
        self._signature, self._name = inspect.signature(function), f"{function.__name__}()"
        hints = get_type_hints(function, include_extras=True)
        self.result = Converter(f"{self._name}: the result", hints.get("return", Any), is_exact=is_exact)
        self.converters: dict[str, Converter] = {}
        for name, parameter in self._signature.parameters.items():
            label = f"{self._name}: the argument {name!r}"
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"{label} is {parameter.kind.description}, but a job's arguments are passed by name")
            if not name.isascii() or variable_name(name) in map(variable_name, self.converters):
                raise TypeError(f"{label} needs an ASCII name that is unique when case is ignored")
            self.converters[name] = Converter(label, hints.get(name, Any), is_exact=is_exact)
        self._variables = [(name, variable_name(name), encoding_name(name)) for name in self.converters]

    def declared(self) -> dict[str, dict[str, object]]:
        """Returns the action's `parameters` table. Default values stay in the function, unless the key needs them."""
        table: dict[str, dict[str, object]] = {}
        for name, parameter in self._signature.parameters.items():
            is_required = parameter.default is parameter.empty
            table[name] = {"description": self.converters[name].description, "required": is_required}
            if name in self._key_names and not is_required:
                # No caller can pass a value that equals a default of the wrong type.
                with suppress(TypeError):
                    table[name]["default"] = self.constant(name, parameter.default)
        return table

    def names(self) -> dict[str, bool]:
        """Returns whether each argument is required."""
        return {name: each.default is each.empty for name, each in self._signature.parameters.items()}

    def traits(self) -> list[str]:
        """Returns the types, fields and enum values of the arguments. Code that lacks one could lose a value."""
        return sorted({f"{name}.{trait}" for name, each in self.converters.items() for trait in traits(each.schema)})

    def parameters(self, /, *args: object, **kwargs: object) -> dict[str, str]:
        return {name: self.parameter(name, value) for name, value in self._bind(args, kwargs).items()}

    def parameter(self, name: str, value: object) -> Encoded:
        # A key must match what other clients send.
        return self.converters[name].to_parameter(value, is_bare=name in self._key_names)

    def constant(self, name: str, value: object) -> str:
        """Encodes a declared default, which has no encoding."""
        return str(self.converters[name].to_parameter(value, is_bare=name in self._key_names, is_constant=True))

    def scheduled(self, name: str, value: object) -> object:
        """Encodes an argument of a declared schedule. A string, integer or boolean is read as in a jobs file."""
        if name not in self.converters or value is None or "{scheduled:" in str(value):
            return value
        converter = self.converters[name]
        if type(value) in (str, int, bool):
            read = converter.from_parameter(value if isinstance(value, str) else json.dumps(value))
            # Encoding a model would fix its defaults, such as a new id, for all ticks.
            if not is_plain(read):
                return value
            value = read
        return self.parameter(name, value)

    def check_names(self, arguments: Mapping[str, object]) -> None:
        """Raises `TypeError` if an argument is missing or unknown."""
        self._bind((), arguments)

    def _bind(self, args: tuple[object, ...], kwargs: Mapping[str, object]) -> Mapping[str, object]:
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}: {error}") from None

    def received(self, environment: Mapping[str, str]) -> dict[str, Encoded]:
        """Returns the text of each argument that a job's variables have."""
        return {
            name: Encoded(environment[variable], environment.get(encoding, ""))
            for name, variable, encoding in self._variables
            if variable in environment
        }

    def unknown(self, names: Iterable[str]) -> list[str]:
        """Returns the names that are not arguments of the function."""
        known = set(map(variable_name, self.converters))
        return [name for name in names if variable_name(name) not in known]

    def arguments(self, environment: Mapping[str, str]) -> dict[str, object]:
        return {name: self.converters[name].from_parameter(text) for name, text in self.received(environment).items()}

    def encode_result(self, value: object) -> Encoded:
        """Encodes a return value. The work is done by then, so a value that does not fit must not cause a retry."""
        try:
            return self.result.to_result(value)
        except Exception as error:
            raise NoRetry(f"the job ran, but its result cannot be kept: {error}") from None


def traits(schema: Any) -> Iterator[str]:
    """Yields what a JSON schema accepts, in words that do not depend on the names of classes."""
    if not isinstance(schema, dict):
        return
    if "type" in schema:
        yield f"type={schema['type']}"
    yield from (f"value={value}" for value in schema.get("enum", [schema["const"]] if "const" in schema else ()))
    for name, field in schema.get("properties", {}).items():
        yield name
        yield from (f"{name}.{trait}" for trait in traits(field))
    parts = [each for key in ("anyOf", "oneOf", "prefixItems") for each in schema.get(key, ())]
    for part in [*parts, *schema.get("$defs", {}).values(), schema.get("items"), schema.get("additionalProperties")]:
        yield from traits(part)


def variable_name(name: str) -> str:
    return f"STINT_PARAM_{name.upper()}"


def encoding_name(name: str) -> str:
    return f"STINT_ENCODING_{name.upper()}"


def variables_of(parameters: Mapping[str, str], encodings: Mapping[str, str]) -> dict[str, str]:
    """Returns the variables that a worker sets for a job's parameters."""
    variables = {variable_name(name): text for name, text in parameters.items()}
    return variables | {encoding_name(name): text for name, text in encodings.items()}
