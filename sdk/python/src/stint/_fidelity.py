"""Compares an argument with the value that a worker would decode, so that a submission can report a change."""

import base64
import copy
import dataclasses
import functools
import re
from collections import Counter, deque
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping, Sequence, Set
from datetime import datetime, time
from enum import Enum, IntEnum
from typing import Annotated, Any, ForwardRef, Literal, NamedTuple, TypeVar, get_args, get_origin, get_type_hints

from pydantic import AliasChoices, BaseModel, RootModel
from pydantic_core import PydanticUndefined

SCALARS = {str, int, float, bool, type(None)}
COLLECTIONS = (list, tuple, set, frozenset, deque)
# An annotation with only these types needs no comparison of equal values, which is slow for a long list.
JSON_TYPES = {*SCALARS, list, dict, Any}


class Severity(IntEnum):
    # A documented conversion, such as a date to a string for `Any`. Only `exact_arguments` reports it.
    DOCUMENTED = 0
    # The value is the same, but `exclude_unset` treats it differently.
    FIELDS_SET = 1
    # A conversion that a program may rely on, such as a subclass to its base class.
    CONVERTED = 2
    # A loss that no program can intend. It is always refused.
    LOST = 3


class Change(NamedTuple):
    severity: Severity
    # A description without values, which may be private and would make every warning a distinct one.
    text: str
    advice: str = "annotate the exact type, and use one that reads its own JSON"


def documented(changes: Iterable[Change], up_to: Severity = Severity.CONVERTED) -> list[Change]:
    """Lowers the severity of the changes that the caller can expect."""
    return [each._replace(severity=Severity.DOCUMENTED) if each.severity <= up_to else each for each in changes]


def worst(changes: Iterable[Change]) -> Severity:
    return max((each.severity for each in changes), default=Severity.DOCUMENTED)


def find_changes(sent: Any, received: Any, types: set[object], path: str = "value") -> Iterator[Change]:
    """Yields all differences. `types` come from `named_types`."""
    if sent is received or (type(sent) in SCALARS and type(sent) is type(received) and sent == received):
        return
    # The parts without a type are documented to arrive as plain JSON.
    is_untyped = Any in types and type(received) in (*SCALARS, list, dict, set, frozenset)
    is_changed = loses_type(sent, received, types, is_untyped=is_untyped)
    if is_model(sent) and is_model(received):
        is_changed = model_class(sent) is not model_class(received)
        yield from find_model_changes(sent, received, path)
    elif (children := pair_children(sent, received)) is not None:
        changes = (change for old, new in children for change in find_changes(old, new, types, f"{path}[...]"))
        # The elements of a set have no fixed place in the JSON, so they cannot get their unset fields back.
        yield from documented(changes, Severity.FIELDS_SET) if isinstance(received, Set) else changes
    elif types & {Iterable, Generator} and isinstance(received, list) and not isinstance(sent, COLLECTIONS):
        return
    elif not is_equal(sent, received):
        is_changed = True
        yield from find_losses(sent, received, path)
    elif isinstance(sent, datetime | time) and getattr(sent.tzinfo, "key", "UTC") != getattr(
        received.tzinfo, "key", "UTC"
    ):
        advice = "convert it to UTC, and pass the zone as another argument"
        yield Change(Severity.DOCUMENTED, f"{path} arrives without its time zone", advice)
    if is_changed:
        how = "changed" if type(sent) is type(received) else f"as {type(received).__name__}, not {type(sent).__name__}"
        yield Change(Severity.DOCUMENTED if is_untyped else Severity.CONVERTED, f"{path} arrives {how}")


def find_losses(sent: Any, received: Any, path: str) -> Iterator[Change]:
    if isinstance(sent, re.Pattern) and isinstance(received, re.Pattern) and sent.flags != received.flags:
        yield Change(Severity.LOST, f"{path} would lose its flags", "write them in the pattern, as in (?i)")
    has_keys = isinstance(sent, Mapping | Set) and isinstance(received, Mapping | Set)
    if has_keys and max(len(received), len(set(map(str, sent)))) < len(sent):
        yield Change(Severity.LOST, f"{path} would lose entries that are equal in JSON", "use one type for all")


def find_model_changes(sent: Any, received: Any, path: str) -> Iterator[Change]:
    fields = getattr(type(received), "__pydantic_fields__", {})
    for name, types in field_types(sent.__class__).items():
        changes = list(find_changes(getattr(sent, name, None), getattr(received, name, None), types, f"{path}.{name}"))
        yield from changes
        if isinstance(sent, BaseModel) and isinstance(received, BaseModel) and (field := fields.get(name)):
            is_set = name in received.model_fields_set
            if is_set == (name in sent.model_fields_set) or isinstance(sent, RootModel):
                continue
            yield Change(Severity.FIELDS_SET, f"{path}.{name} arrives as {'set' if is_set else 'unset'}")
            if changes and not is_set and field.validation_alias != field.serialization_alias:
                advice = "set validate_by_name=True on its model"
                yield Change(Severity.LOST, f"{path}.{name} would arrive as its default", advice)
    if extra := getattr(sent, "__pydantic_extra__", None):
        yield from documented(find_changes(extra, getattr(received, "__pydantic_extra__", None), {Any}, path))
    for name, severity in unsent_attributes(sent.__class__).items():
        if not is_equal(getattr(sent, name, None), getattr(received, name, None)):
            yield Change(severity, f"{path}.{name} is not sent", "make it an ordinary field, or leave it unset")


def loses_type(sent: object, received: object, types: set[object], *, is_untyped: bool) -> bool:
    """Detects a value that arrives as another type with the same JSON, such as another member of its union."""
    if type(sent) is type(received):
        return False
    is_other_collection = isinstance(sent, COLLECTIONS) and not types & {Sequence, Iterable}
    if is_untyped:
        return is_other_collection and not isinstance(sent, type(received))
    return type(sent) in types and (is_other_collection or isinstance(sent, Enum))


def is_equal(sent: Any, received: Any) -> bool:
    if isinstance(sent, datetime) and isinstance(received, datetime):
        # A time in the repeated hour of a clock change never equals a time in another zone.
        return sent.isoformat() == received.isoformat()
    compare: object = type(sent).__eq__
    if type(sent) is type(received) and compare is object.__eq__ and not isinstance(sent, Enum):
        return True
    try:
        return bool(sent == received or (sent != sent and received != received))
    except Exception:
        # Arrays compare by element and have no truth value, and a reference to a parent recurses.
        return type(sent) is type(received)


def pair_children(sent: object, received: object) -> list[tuple[Any, Any]] | None:
    """Returns both values of each element, if the two are containers of the same shape."""
    if isinstance(sent, Mapping) and isinstance(received, Mapping) and sent.keys() == received.keys():
        return [(value, received[key]) for key, value in sent.items()]
    if isinstance(sent, COLLECTIONS) and isinstance(received, list | tuple | deque) and len(sent) == len(received):
        return list(zip(sent, received, strict=True))
    if isinstance(sent, Set) and isinstance(received, Set) and sent == received:
        by_value = {each: each for each in received}
        return [(each, by_value[each]) for each in sent]
    return None


def find_dropped_key(given: object, validated: object) -> str | None:
    """Detects a key that validation has removed, because a `TypedDict` does not declare it."""
    if type(given) in SCALARS:
        return None
    if isinstance(given, dict) and isinstance(validated, dict) and given.keys() > validated.keys():
        return f"the key {min(map(repr, given.keys() - validated.keys()))} is not sent"
    children = pair_children(given, validated) or ()
    return next(filter(None, (find_dropped_key(old, new) for old, new in children)), None)


class Items(list[Any]):
    """A list that also supports `next()`, as the manual promises for every `Iterable` argument."""

    def __next__(self) -> Any:
        if not self:
            raise StopIteration
        return self.pop(0)


def read_iterators(value: Any, *, in_models: bool = True, into: type[list[Any]] = list) -> Any:
    """Returns a copy in which every iterator is a list, or the value itself if it has none."""
    convert = functools.partial(read_iterators, in_models=in_models, into=into)
    if isinstance(value, Iterator) and not isinstance(value, list):
        return into(map(convert, value))
    return value if isinstance(value, BaseModel) and not in_models else convert_parts(value, convert)


def with_base64(value: Any) -> Any:
    """Returns a copy in which the bytes that are not UTF-8 are in Base64, so that JSON can hold them."""
    if isinstance(value, bytes) and value.decode(errors="ignore").encode() != value:
        return base64.b64encode(value)
    return convert_parts(value, with_base64)


def convert_parts(value: Any, convert: Callable[[Any], Any]) -> Any:
    """Returns a copy of a container or model with converted parts, or the value itself if none has changed."""
    if type(value) in SCALARS:
        return value
    old: dict[Any, Any] = {}
    if isinstance(value, dict):
        old = value
    elif isinstance(value, list | tuple | deque):
        old = dict(enumerate(value))
    elif is_model(value):
        old = {name: getattr(value, name, None) for name in field_types(value.__class__)}
    read = {key: new for key, each in old.items() if (new := convert(each)) is not each}
    if not read:
        return value
    if isinstance(value, dict):
        return value | read
    if not is_model(value):
        return getattr(value, "_make", type(value))((old | read).values())
    value = copy.copy(value)
    for name, each in read.items():
        object.__setattr__(value, name, each)
    return value


def named_types(hint: Any) -> set[object]:
    """Returns the types in an annotation, apart from the fields of models. `Any` stands for every untyped part."""
    found: set[object] = set()
    pending = [hint]
    while pending:
        hint = pending.pop()
        origin, arguments = get_origin(hint) or hint, get_args(hint)
        if origin is Literal:
            continue
        pending += arguments[:1] if origin is Annotated else arguments
        is_container = isinstance(origin, type) and issubclass(origin, Iterable) and not issubclass(origin, BaseModel)
        if is_container and (hasattr(origin, "__total__") or hasattr(origin, "_fields")):
            pending += [] if origin in found else list(resolved_hints(origin).values()) or [Any]
        elif is_container and not arguments and not issubclass(origin, str | bytes | Enum):
            found.add(Any)
        elif origin is object or isinstance(origin, TypeVar | ForwardRef | str | list):
            origin = Any
        elif origin not in found:
            # A type alias or a NewType.
            pending += [getattr(origin, name) for name in ("__value__", "__supertype__") if hasattr(origin, name)]
        found.add(origin)
    return found


@functools.cache
def field_types(kind: Any) -> dict[str, set[object]]:
    """Returns the `named_types` of each field that a model or a dataclass sends."""
    if issubclass(kind, BaseModel):
        hints = {name: field.annotation for name, field in kind.model_fields.items()}
    else:
        resolved = resolved_hints(kind)
        hints = {field.name: resolved.get(field.name, Any) for field in dataclasses.fields(kind)}
    return {name: named_types(hint) for name, hint in hints.items() if name not in unsent_attributes(kind)}


@functools.cache
def json_names(kind: Any) -> dict[str, str]:
    """Returns the field of a model or a dataclass for each key that its JSON can have."""
    names = {name: name for name in [*field_types(kind), *getattr(kind, "__pydantic_fields__", ())]}
    for name, field in getattr(kind, "__pydantic_fields__", {}).items():
        read = field.validation_alias
        aliases = [*(read.choices if isinstance(read, AliasChoices) else [read]), field.serialization_alias]
        names |= {alias: name for alias in aliases if isinstance(alias, str)}
    return names


@functools.cache
def unsent_attributes(kind: Any) -> dict[str, Severity]:
    """Returns the excluded fields and private attributes. They can hold anything, such as a cycle or an open file."""
    fields = getattr(kind, "__pydantic_fields__", {})
    found = {name: Severity.CONVERTED for name, field in fields.items() if field.exclude}
    for name, private in getattr(kind, "__private_attributes__", {}).items():
        # Without a constant default, it is usually state of one process, such as a lock.
        found[name] = Severity.DOCUMENTED if private.default is PydanticUndefined else Severity.CONVERTED
    return found


def resolved_hints(kind: type) -> dict[str, Any]:
    try:
        return get_type_hints(kind)
    except NameError:
        return {}


def is_model(value: object) -> bool:
    return isinstance(value, BaseModel) or dataclasses.is_dataclass(type(value))


def model_class(value: object) -> object:
    """Returns the class without its type arguments."""
    return getattr(type(value), "__pydantic_generic_metadata__", {}).get("origin") or type(value)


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
