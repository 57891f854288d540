"""Converts arguments and results to and from JSON. Both sides validate them against the function's annotations."""

import dataclasses
import hashlib
import inspect
import json
import re
import warnings
from collections import Counter, deque
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from types import UnionType
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints

from pydantic import BaseModel, PydanticUserError, TypeAdapter, ValidationError

from . import _limits as limits
from . import _unset
from ._control import NoRetry
from ._fidelity import (
    JSON_TYPES,
    Change,
    Items,
    Severity,
    documented,
    find_changes,
    find_dropped_key,
    is_equal,
    named_types,
    read_iterators,
    worst,
)
from .errors import ChangedArgumentWarning

# The variable in which a declaration lists the arguments of the function that was deployed.
DEPLOYED_ARGUMENTS = "PYTHON_CODE_ARGUMENTS"
# The variable with the time at which `deploy` first declared that list.
DEPLOYED_AT = "PYTHON_CODE_ARGUMENTS_SINCE"
# Ends the JSON of an `Iterable` argument that the caller has passed as an iterator. Older workers ignore it.
ITERATOR_END = "]\t"
ENDS_ITERATOR = re.compile(r"]\t([ \t]{32})?\Z")


class Signature:
    def __init__(
        self, function: Callable[..., Any], key_names: Collection[str] = (), *, is_exact: bool = False
    ) -> None:
        """`key_names` are the arguments in the concurrency key, for which equal values must have equal text.

        With `is_exact`, every change of an annotated argument is refused, and not only a loss.
        """
        self._key_names = key_names
        self._signature, self._name = inspect.signature(function), f"{function.__name__}()"
        hints = get_type_hints(function, include_extras=True)
        self.result = Converter(f"{self._name}: the result", hints.get("return", Any))
        self.unannotated = [name for name in self._signature.parameters if name not in hints]
        self._arguments: dict[str, Converter] = {}
        for name, parameter in self._signature.parameters.items():
            label = f"{self._name}: the argument {name!r}"
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"{label} is {parameter.kind.description}, but a job's arguments are passed by name")
            if not name.isascii() or variable_name(name) in map(variable_name, self._arguments):
                raise TypeError(f"{label} needs an ASCII name that is unique when case is ignored")
            self._arguments[name] = Converter(label, hints.get(name, Any), is_exact=is_exact)

    def declared(self) -> dict[str, dict[str, object]]:
        """Returns the action's `parameters` table. Default values stay in the function, unless the key needs them."""
        table: dict[str, dict[str, object]] = {}
        for name, parameter in self._signature.parameters.items():
            is_required = parameter.default is parameter.empty
            table[name] = {"description": self._arguments[name].description, "required": is_required}
            if name in self._key_names and not is_required:
                # No caller can pass a value that equals a default of the wrong type.
                with suppress(TypeError):
                    table[name]["default"] = self.parameter(name, parameter.default)
        return table

    def names(self) -> dict[str, bool]:
        """Returns whether each argument is required."""
        return {name: each.default is each.empty for name, each in self._signature.parameters.items()}

    def traits(self) -> list[str]:
        """Returns the types, fields and enum values of the arguments. Code that lacks one could lose a value."""
        return sorted({f"{name}.{trait}" for name, each in self._arguments.items() for trait in traits(each.schema)})

    def parameters(self, /, *args: object, **kwargs: object) -> dict[str, str]:
        return {name: self.parameter(name, value) for name, value in self._bind(args, kwargs).items()}

    def parameter(self, name: str, value: object) -> str:
        return self._arguments[name].to_parameter(value, is_key=name in self._key_names)

    def check_names(self, arguments: Mapping[str, object]) -> None:
        """Raises `TypeError` if an argument is missing or unknown."""
        self._bind((), arguments)

    def find_problem(self, parameters: Mapping[str, str]) -> tuple[str, str] | None:
        """Returns the name of an argument and the reason, if a job with these parameters does not fit."""
        for name in sorted(parameters.keys() - self._arguments.keys()):
            return name, f"{self._name} no longer has the argument {name!r}"
        for name, parameter in self._signature.parameters.items():
            try:
                if name in parameters:
                    self._arguments[name].from_parameter(parameters[name])
                elif parameter.default is parameter.empty:
                    return name, f"{self._name} now requires the argument {name!r}: give it a default"
            except TypeError as error:
                return name, str(error)
        return None

    def _bind(self, args: tuple[object, ...], kwargs: Mapping[str, object]) -> Mapping[str, object]:
        try:
            return self._signature.bind(*args, **kwargs).arguments
        except TypeError as error:
            raise TypeError(f"{self._name}: {error}") from None

    def received(self, environment: Mapping[str, str]) -> dict[str, str]:
        """Returns the text of each argument that a job's variables have."""
        given = (name for name in self._arguments if variable_name(name) in environment)
        return {name: environment[variable_name(name)] for name in given}

    def unknown(self, names: Iterable[str]) -> list[str]:
        """Returns the names that are not arguments of the function."""
        known = set(map(variable_name, self._arguments))
        return [name for name in names if variable_name(name) not in known]

    def arguments(self, environment: Mapping[str, str]) -> dict[str, object]:
        return {name: self._arguments[name].from_parameter(text) for name, text in self.received(environment).items()}

    def encode_result(self, value: object) -> bytes:
        """Encodes a return value. The work is done by then, so a value that does not fit must not cause a retry."""
        try:
            return self.result.encode(value)
        except Exception as error:
            raise NoRetry(f"the job ran, but its result cannot be kept: {error}") from None


class Converter:
    """The converter for one argument or for the result."""

    def __init__(self, label: str, hint: Any, *, is_exact: bool = False) -> None:
        self._label, self.description = label, inspect.formatannotation(hint)
        self._hint, self._is_exact = hint, is_exact and hint not in (Any, object)
        try:
            self._adapter = TypeAdapter[Any](hint)
            schema = self.schema = self._adapter.json_schema()
        except PydanticUserError as error:
            reason = error.message.partition(". ")[0]
            raise TypeError(f"{label} is {self.description}, which cannot be sent as JSON: {reason}") from None
        # Pydantic would serialize a secret as asterisks.
        if '"writeOnly": true' in json.dumps(schema):
            raise TypeError(f"{label} holds a secret, but jobs are not private: use {{secret:NAME}} in environment=")
        self._is_text = schema.get("type") == "string"
        self._has_models = '"properties"' in json.dumps(schema)
        self._types = named_types(hint)
        # Pydantic turns an `Iterable` into an iterator, which is empty on a second pass.
        self._has_iterables = "'generator'" in str(self._adapter.core_schema) and Generator not in self._types

    def encode(self, value: object) -> bytes:
        return self._round_trip(value)[0]

    def _round_trip(self, value: object) -> tuple[bytes, object]:
        with self._validation_errors():
            value = self._adapter.validate_python(value, strict=True)
            data = self._adapter.dump_json(value, warnings="error", round_trip=True, by_alias=True)
        return data, self._receive(value, data)

    def _encode_plain(self, given: object) -> str:
        data, received = self._round_trip(given)
        if not is_equal(given, received):
            self._report(documented(find_changes(given, received, self._types)))
        return data.decode()

    def _encode_argument(self, given: object, *, is_key: bool) -> str:
        """Returns the JSON that arrives with the least change, and reports any change that remains."""
        with self._validation_errors():
            validated = self._adapter.validate_python(given, strict=True)
            value = read_iterators(validated)
        encodings = self._dump(value, had_iterators=value is not validated)
        changes, text = self._choose(value, encodings, is_key=is_key)
        if worst(changes) is Severity.CONVERTED and not is_key and not self._is_text:
            changes, text = self._choose_member(value) or (changes, text)
        if worst(changes) is Severity.CONVERTED and self._changes_on_every_trip(text):
            changes = [Change(Severity.LOST, changes[0].text, "make its validator leave a validated value unchanged")]
        if dropped := find_dropped_key(given, validated):
            changes.append(Change(Severity.CONVERTED, dropped, "declare it, or remove it"))
        if self._is_exact and given is not value:
            converted = documented(find_changes(given, value, self._types))
            changes += [each._replace(advice="convert it first") for each in converted]
        self._report(changes)
        is_iterator = isinstance(given, Iterator) and not isinstance(given, Items)
        if self._has_iterables and is_iterator and text.endswith("]") and not is_key:
            text = text.removesuffix("]") + ITERATOR_END
        return text

    def _report(self, changes: list[Change]) -> None:
        if not changes:
            return
        change = max(changes, key=lambda each: each.severity)
        message = f"{self._label} is {self.description}, so {change.text}: {change.advice}"
        if change.severity is Severity.LOST:
            raise TypeError(message)
        if self._is_exact:
            raise TypeError(f"{message}; to send it anyway, use @stint.job(exact_arguments=False)")
        if change.severity > Severity.DOCUMENTED:
            warnings.warn(message, ChangedArgumentWarning, stacklevel=1)

    def _dump(self, value: object, *, had_iterators: bool = False) -> list[bytes]:
        # The serializer of an `Iterable` warns about a list.
        mode: Literal["none", "error"] = "none" if self._has_iterables or had_iterators else "error"
        dump = partial(self._adapter.dump_json, value, round_trip=True, warnings=mode)
        with self._validation_errors():
            # A model does not read its own `serialization_alias`.
            return [dump(by_alias=True), dump(by_alias=False)] if self._has_models else [dump(by_alias=True)]

    @cached_property
    def _members(self) -> dict[str, "Converter"]:
        """The members of a union, by the whitespace after the JSON that selects each. Older workers ignore it."""
        hint = getattr(self._hint, "__value__", self._hint)
        members = get_args(hint) if get_origin(hint) in (Union, UnionType) else ()
        return {blank_digest(getattr(each, "__name__", "")): Converter(self._label, each) for each in members}

    def _choose_member(self, value: object) -> tuple[list[Change], str] | None:
        """Names the value's own member of a union, because its JSON also fits another."""
        for mark, member in self._members.items():
            # An `int` accepts an `IntEnum`, and would convert it.
            if type(value) in self._types - member._types:
                continue
            with suppress(TypeError):
                changes, text = member._choose(value, member._dump(value), is_key=False)
                if not worst(changes) and len(text.encode()) <= limits.MARKED_ARGUMENT_BYTES_MAX:
                    return changes, text + mark
        return None

    def _changes_on_every_trip(self, text: str) -> bool:
        """Detects a validator that converts its own output again. One that reads a clock or a generator differs."""
        with suppress(TypeError, ValueError):
            received = read_iterators(self.decode(text))
            changes, _ = self._choose(received, self._dump(received), is_key=False)
            noise = find_changes(received, read_iterators(self.decode(text)), self._types)
            return worst(changes) >= Severity.CONVERTED > worst(noise)
        return False

    def _choose(self, value: object, encodings: list[bytes], *, is_key: bool) -> tuple[list[Change], str]:
        outcomes, refusals = [], []
        for data in dict.fromkeys(encodings):
            try:
                changes, text = self._simulate(value, data, is_key=is_key)
            except TypeError as refusal:
                refusals.append(refusal)
                continue
            if not changes:
                return changes, text
            outcomes.append((changes, text))
        if not outcomes:
            raise refusals[0]
        return min(outcomes, key=lambda outcome: [change.severity for change in outcome[0]])

    def _simulate(self, value: object, data: bytes, *, is_key: bool) -> tuple[list[Change], str]:
        """Returns the changes that a worker would see, the worst first, and the text with its unset fields marked."""
        with self._validation_errors():
            text = data.decode()
            received = self._receive(value, data)
            if self._has_iterables:
                received = read_iterators(received, in_models=False)
            # A key has no marks, because equal values must have equal text.
            if self._has_models and not is_key:
                marked = _unset.mark(text, value, received)
                if len(marked.encode()) <= limits.MARKED_ARGUMENT_BYTES_MAX:
                    text = marked
                    _unset.restore(text, received)
            changes = sorted(find_changes(value, read_iterators(received), self._types), reverse=True)
        return documented(changes, Severity.FIELDS_SET) if is_key else changes, text

    def _receive(self, value: object, data: bytes) -> object:
        """Rejects what the receiver would reject, while the caller can still fix it."""
        received = self.decode(data)
        if self._has_models and (loss := find_lost_fields(value, received)):
            raise TypeError(f"{self._label} is {self.description}, so {loss}")
        return received

    def decode(self, data: str | bytes) -> Any:
        with self._validation_errors():
            return self._adapter.validate_json(data, strict=True)

    def to_parameter(self, value: object, *, is_key: bool = False) -> str:
        """Encodes a parameter. Strings are not quoted, matching how users write them in commands and schedules."""
        is_plain = self._types <= JSON_TYPES
        encoded = self._encode_plain(value) if is_plain else self._encode_argument(value, is_key=is_key)
        # Other types, such as `str | None`, quote their strings. A key must match what other clients send instead.
        if self._is_text or (is_key and encoded.startswith('"')):
            text = str(json.loads(encoded))
            if self._is_text or self.from_parameter(text) == value:
                return text
        return encoded

    def from_parameter(self, text: str) -> Any:
        if text.endswith((" ", "\t")):
            blanks = text[len(text.rstrip(" \t")) :]
            for mark, member in self._members.items():
                if blanks.startswith(mark):
                    return member._restore(text, member.decode(text))
        return self._restore(text, self._parse(text))

    def _restore(self, text: str, value: Any) -> Any:
        if self._has_iterables:
            with self._validation_errors():
                # The field of a pydantic model is an iterator in a direct call too.
                value = read_iterators(value, in_models=False, into=Items)
        if self._has_models:
            _unset.restore(text, value)
        return iter(value) if self._has_iterables and ENDS_ITERATOR.search(text) else value

    def _parse(self, text: str) -> Any:
        """Decodes a parameter as JSON if that gives a valid value, and otherwise as an unquoted string."""
        if self._is_text or not is_json(text):
            return self.decode(json.dumps(text))
        try:
            return self.decode(text)
        except TypeError:
            with suppress(TypeError):
                return self.decode(json.dumps(text))
            raise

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


def blank_digest(text: str) -> str:
    """Writes 32 bits of a text's SHA-256 as spaces and tabs, which leave a JSON value unchanged."""
    bits = f"{int.from_bytes(hashlib.sha256(text.encode()).digest()[:4]):032b}"
    return bits.replace("0", " ").replace("1", "\t")


def find_lost_fields(sent: object, received: object) -> str | None:
    """Detects an instance of a subclass that arrives as its base class, without its own fields."""
    before, after = Counter(model_classes(sent)), Counter(model_classes(received))
    for subclass in before - after:
        for base in after - before:
            if issubclass(subclass, base) and (lost := field_names(subclass) - field_names(base)):
                names = subclass.__name__, base.__name__
                return f"a {names[0]} would lose {', '.join(sorted(lost))}: annotate it as {' | '.join(names)}"
    return None


def model_classes(value: object) -> Iterator[type]:
    """Yields the class of each model and dataclass within a value."""
    children: Collection[object] = ()
    if isinstance(value, BaseModel) or dataclasses.is_dataclass(type(value)):
        yield type(value)
        children = [getattr(value, name, None) for name in field_names(type(value))]
    elif isinstance(value, Mapping):
        children = value.values()
    elif isinstance(value, list | tuple | set | frozenset | deque):
        children = value
    for child in children:
        yield from model_classes(child)


def field_names(kind: type[Any]) -> set[str]:
    """Returns the fields that a model or a dataclass serializes."""
    if issubclass(kind, BaseModel):
        return {name for name, field in kind.model_fields.items() if not field.exclude}
    return {field.name for field in dataclasses.fields(kind)}


def variable_name(name: str) -> str:
    return f"STINT_PARAM_{name.upper()}"


def is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError:
        return False
    return True
