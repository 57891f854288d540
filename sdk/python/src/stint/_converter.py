"""Converts one argument or result to JSON and back. The sender reads its own text, and reports any change."""

import inspect
import json
import warnings
from collections.abc import Generator, Iterator
from contextlib import contextmanager, suppress
from functools import cached_property, partial
from types import UnionType
from typing import Any, Literal, Self, Union, get_args, get_origin

from pydantic import PydanticUserError, TypeAdapter, ValidationError
from pydantic_core import PydanticSerializationError

from . import _limits as limits
from . import _marks
from ._encoding import ANY, PLAIN, Tree, describe, to_text
from ._fidelity import (
    JSON_TYPES,
    SCALARS,
    Change,
    Items,
    Severity,
    documented,
    find_changes,
    find_dropped_key,
    find_lost_fields,
    is_equal,
    named_types,
    read_iterators,
    with_base64,
    worst,
)
from ._restore import MISSING, Misfit, Restorer
from .errors import ChangedArgumentWarning


class Encoded(str):
    """The text of a parameter or result, with its encoding. That is empty if the sender has written none."""

    encoding: str

    def __new__(cls, text: str, encoding: str = "") -> Self:
        self = super().__new__(cls, text)
        self.encoding = encoding
        return self


def parse_encoding(encoding: str) -> Tree:
    return PLAIN if encoding == "{}" else json.loads(encoding) if encoding else ANY


class Converter:
    def __init__(self, label: str, hint: Any, *, is_exact: bool = True) -> None:
        """Without `is_exact`, a value that cannot arrive as it is arrives as its annotation reads it."""
        self._label, self.description = label, inspect.formatannotation(hint)
        self.hint, self._is_exact = hint, is_exact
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
        self._has_iterators = "'generator'" in str(self._adapter.core_schema)
        # Pydantic turns an `Iterable` into an iterator, which is empty on a second pass.
        self._has_iterables = self._has_iterators and Generator not in self._types
        self._is_plain = self._types <= JSON_TYPES and "'function" not in str(self._adapter.core_schema)

    def to_parameter(self, given: object, *, is_bare: bool = False, is_constant: bool = False) -> Encoded:
        """Encodes an argument. A string has no quotes if its type is text, as users write it in commands and schedules.

        With `is_bare`, no string has quotes. With `is_constant`, the text must do without its encoding.
        """
        text, tree = self._encode_plain(given) or self._encode_argument(given, is_constant=is_constant)
        if text.startswith('"') and (self._is_text or is_bare):
            bare = str(json.loads(text))
            if not is_constant or self._is_text or is_equal(self._parse(bare)[1], given):
                text, tree = bare, tree | {"text": True}
        if len(encoding := to_text(tree)) > limits.ENCODING_BYTES_MAX:
            raise TypeError(f"{self._label} has parts of too many different types: pass less, or give it one shape")
        return Encoded(text, "" if is_constant else encoding)

    def to_result(self, given: object) -> Encoded:
        if plain := self._encode_plain(given):
            return Encoded(plain[0], "{}")
        with self._validation_errors():
            value = read_iterators(self._adapter.validate_python(given, strict=True))
            text = self._dump(value, had_iterators=isinstance(given, Iterator))[0]
            tree = describe(value, json.loads(text), self._types)
        try:
            received = self._check_fields(value, self._read(text, tree))
        except Misfit:
            # The work is done, and a step with the right annotation can still read it.
            received = self._check_fields(value, self._read(text, ANY))
        with self._validation_errors():
            changes = list(find_changes(value, read_iterators(received), self._types))
        self._report([each for each in changes if each.severity is Severity.LOST])
        if len(encoding := to_text(tree)) > limits.ENCODING_BYTES_MAX:
            raise TypeError(f"{self._label} has parts of too many different types: return less, or give it one shape")
        return Encoded(text, encoding)

    def _encode_plain(self, value: Any) -> tuple[str, Tree] | None:
        """Encodes the usual case quickly: a value with only JSON's types, and an annotation that leaves it alone."""
        if not self._is_plain or not is_plain(value):
            return None
        with self._validation_errors():
            validated = self._adapter.validate_python(value, strict=True)
            return (self._adapter.dump_json(validated).decode(), PLAIN) if validated == value else None

    def _encode_argument(self, given: object, *, is_constant: bool) -> tuple[str, Tree]:
        """Returns the JSON that arrives with the least change, and reports any change that remains."""
        with self._validation_errors():
            validated = self._adapter.validate_python(given, strict=True)
            value = read_iterators(validated)
        texts = self._dump(value, had_iterators=value is not validated, is_constant=is_constant)
        changes, text, tree = self._choose(value, texts, is_constant=is_constant)
        if worst(changes) is Severity.CONVERTED and self._changes_on_every_trip(text):
            changes = [Change(Severity.LOST, changes[0].text, "make its validator leave a validated value unchanged")]
        if dropped := find_dropped_key(given, validated):
            changes.append(Change(Severity.CONVERTED, dropped, "declare it, or remove it"))
        if self._is_exact and given is not value:
            converted = documented(find_changes(given, value, self._types))
            changes += [each._replace(advice="convert it first") for each in converted]
        self._report(changes)
        is_iterator = isinstance(given, Iterator) and not isinstance(given, Items)
        return text, tree | {"iterator": True} if self._has_iterables and is_iterator else tree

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

    def _dump(self, value: object, *, had_iterators: bool = False, is_constant: bool = False) -> list[str]:
        # The serializer of an `Iterable` warns about a list.
        mode: Literal["none", "error"] = "none" if self._has_iterators or had_iterators else "error"
        dump = partial(self._adapter.dump_json, round_trip=True, warnings=mode)
        # A model does not read its own `serialization_alias`.
        forms = [(True, False), (False, False), (True, is_constant)] if self._has_models else [(True, False)]
        with self._validation_errors():
            try:
                dump(value)
            except (PydanticSerializationError, UnicodeError):
                value = with_base64(value)
            return list({dump(value, by_alias=alias, exclude_unset=omit).decode(): None for alias, omit in forms})

    def _changes_on_every_trip(self, text: str) -> bool:
        """Detects a validator that converts its own output again. One that reads a clock or a generator differs."""
        with suppress(TypeError, ValueError):
            received = read_iterators(self._decode(text))
            changes, _, _ = self._choose(received, self._dump(received), is_constant=False)
            noise = find_changes(received, read_iterators(self._decode(text)), self._types)
            return worst(changes) >= Severity.CONVERTED > worst(noise)
        return False

    def _choose(self, value: object, texts: list[str], *, is_constant: bool) -> tuple[list[Change], str, Tree]:
        """Tries each text with its tree, and then without. Returns the changes that a worker would see, worst first."""
        outcomes, refusals = [], []
        exact = [] if is_constant else [(text, describe(value, json.loads(text), self._types)) for text in texts]
        for text, tree in [*exact, *((text, ANY) for text in texts)]:
            try:
                received = self._check_fields(value, self._read(text, tree))
                with self._validation_errors():
                    changes = sorted(find_changes(value, read_iterators(received), self._types), reverse=True)
            except TypeError as refusal:
                refusals.append(refusal)
                continue
            if not changes and tree is ANY and any('"subclass":' in to_text(each) for _, each in exact):
                changes = [Change(Severity.DOCUMENTED, "a subclass of a container arrives plain", "convert it first")]
            if not changes:
                return changes, text, tree
            outcomes.append((changes, text, tree))
        if not outcomes:
            raise refusals[-len(texts)]
        return min(outcomes, key=lambda outcome: [change.severity for change in outcome[0]])

    def _check_fields(self, value: object, received: object) -> object:
        if self._has_models and (loss := find_lost_fields(value, received)):
            raise TypeError(f"{self._label} is {self.description}, so {loss}")
        return received

    def from_parameter(self, text: str, *, drops_fields: bool = True) -> Any:
        """Returns the value as it was sent, or raises `TypeError`. Without an encoding, the annotation decides."""
        encoding = getattr(text, "encoding", "")
        tree = parse_encoding(encoding)
        if tree.get("type") != "any":
            return self._receive(json.dumps(text) if tree.get("text") else text, tree)
        if tree.get("text"):
            with suppress(TypeError):
                return self._read(json.dumps(text), tree)
        for name, member in self._members.items() if not encoding and text.endswith((" ", "\t")) else ():
            if _marks.selects(text, name):
                return member._read(text, _marks.encoding_of(text), drops_fields=drops_fields)
        text, _ = self._parse(text)
        tree = tree if encoding else _marks.encoding_of(text)
        return self._read(text, tree, drops_fields=drops_fields)

    def from_result(self, data: bytes, encoding: str) -> Any:
        return self._receive(data.decode() or "null", parse_encoding(encoding))

    def _receive(self, text: str, tree: Tree) -> Any:
        try:
            return self._read(text, tree)
        except TypeError:
            if self._is_exact:
                raise
            return self._decode(text)

    def _read(self, text: str, tree: Tree, *, drops_fields: bool = True) -> Any:
        """Reads JSON with its tree. The JSON of one member of a union may also fit an earlier one."""
        try:
            return self._restore(text, tree, drops_fields=drops_fields)
        except TypeError:
            for member in self._members.values() if tree.get("type") != "any" else ():
                with suppress(TypeError):
                    return member._restore(text, tree | {"among": True} if "class" in tree else tree)
            raise

    def _restore(self, text: str, tree: Tree, *, drops_fields: bool = True) -> Any:
        if self._is_plain and tree.keys() <= {"text", "version"}:
            with self._validation_errors():
                return self._validate(json.loads(text))
        decoded, problem = MISSING, None
        try:
            decoded = self._decode(text)
            if self._has_iterables:
                with self._validation_errors():
                    # The field of a pydantic model is an iterator in a direct call too.
                    decoded = read_iterators(decoded, in_models=False, into=Items)
        except TypeError as error:
            decoded, problem = MISSING, error
        if tree.get("type") == "any" and not self._has_models and not problem:
            return iter(decoded) if tree.get("iterator") and self._has_iterables else decoded
        restorer = Restorer(self._types, drops_fields=drops_fields)
        try:
            value = restorer.restore(tree, json.loads(text), decoded)
        except Misfit as misfit:
            raise problem or Misfit(f"{self._label} is {self.description}, but {misfit}") from None
        except (ValueError, LookupError, ArithmeticError, TypeError) as error:
            raise problem or TypeError(f"{self._label} does not match its encoding: {error!r:.200}") from None
        if restorer.has_replaced:
            with self._validation_errors():
                self._validate(value)
        return iter(value) if tree.get("iterator") else value

    def _validate(self, value: Any) -> Any:
        """Checks that the annotation takes a value as it is."""
        validated = self._adapter.validate_python(value, strict=True)
        validated = read_iterators(validated) if self._has_iterators else validated
        if not is_equal(value, validated) and (change := next(find_changes(value, validated, self._types), None)):
            raise Misfit(f"{self._label} is {self.description}, so {change.text}")
        return value

    @cached_property
    def _members(self) -> dict[str, "Converter"]:
        """The members of a union, by their names."""
        hint = getattr(self.hint, "__value__", self.hint)
        members = get_args(hint) if get_origin(hint) in (Union, UnionType) else ()
        return {getattr(each, "__name__", ""): Converter(self._label, each) for each in members}

    def _decode(self, text: str) -> Any:
        with self._validation_errors():
            return self._adapter.validate_json(text, strict=True)

    def _parse(self, text: str) -> tuple[str, Any]:
        """Reads a parameter as JSON if that gives a valid value, and otherwise as a string. Also returns that JSON."""
        quoted = json.dumps(text)
        if self._is_text or not is_json(text):
            return quoted, self._decode(quoted)
        try:
            return text, self._decode(text)
        except TypeError:
            with suppress(TypeError):
                return quoted, self._decode(quoted)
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


def is_plain(value: Any) -> bool:
    """Returns whether JSON holds a value exactly."""
    kind = type(value)
    if kind is list:
        return all(map(is_plain, value))
    if kind is dict:
        return all(type(key) is str and is_plain(each) for key, each in value.items())
    return kind in SCALARS and (kind is not float or value - value == 0)


def is_json(text: str) -> bool:
    try:
        json.loads(text)
    except ValueError:
        return False
    return True
