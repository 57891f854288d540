"""Describes what the JSON of a value leaves out, as a tree of the same shape. See docs/reference/values.md.

The tree depends on the value and not on its annotation, so it stays true when the code changes. `_restore` reads it.
"""

import base64
import json
import math
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from pathlib import Path, PurePosixPath
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic import BaseModel, RootModel, TypeAdapter

from ._fidelity import SCALARS, Items, field_types, is_model, json_names, model_class

Tree = dict[str, Any]

# A value that is exactly what its JSON says.
PLAIN: Tree = {}
# A value of unknown type, which is read by its annotation.
ANY: Tree = {"type": "any"}

# The types that need no annotation, each with the function that reads its JSON.
LEAVES: dict[str, tuple[type, Callable[[Any], object]]] = {
    "int": (int, int),
    "float": (float, float),
    "date": (date, date.fromisoformat),
    "time": (time, time.fromisoformat),
    "datetime": (datetime, datetime.fromisoformat),
    "duration": (timedelta, lambda text: TypeAdapter(timedelta).validate_python(text)),
    "decimal": (Decimal, Decimal),
    "uuid": (UUID, UUID),
    "path": (type(Path()), Path),
    "purepath": (PurePosixPath, PurePosixPath),
    "bytes": (bytes, str.encode),
    "base64": (bytes, base64.b64decode),
}
COLLECTIONS: dict[str, type] = {"tuple": tuple, "set": set, "frozenset": frozenset, "deque": deque}
# The subclasses of `dict` that need no annotation, and the factories that a `defaultdict` can have.
MAPPINGS: dict[str, type] = {kind.__name__: kind for kind in (Counter, OrderedDict)}
FACTORIES: dict[str, type] = {kind.__name__: kind for kind in (bool, dict, float, int, list, set, str, tuple)}


def describe(value: Any, data: Any, types: set[object]) -> Tree:
    """Returns the tree of a value whose parsed JSON is `data`. `types` are those that its annotation names."""
    kind = type(value)
    if kind in SCALARS and kind is type(data) and value == data:
        return PLAIN
    if kind is float and not math.isfinite(value):
        return {"type": "float", "value": repr(value)}
    if is_model(value):
        return describe_class("model", value, types) | describe_fields(value, data)
    if isinstance(value, str | int) and Any in types and kind not in types and kind not in SCALARS and value == data:
        # An equal plain value stands for a member of Django's choices, or for a safe string.
        return PLAIN
    if isinstance(value, Enum):
        return describe_class("enum", value, types)
    if isinstance(value, Mapping) and isinstance(data, dict) and len(value) == len(data):
        return describe_mapping(value, data, types) | describe_container(value)
    if isinstance(value, list | tuple | set | frozenset | deque) and isinstance(data, list) and len(value) == len(data):
        tree = of_items(describe(each, part, types) for each, part in zip(value, data, strict=True))
        if hasattr(value, "_fields"):
            return {"type": "namedtuple", "names": list(value._fields), **tree}
        tree = tree | describe_container(value)
        return next(({"type": name, **tree} for name, each in COLLECTIONS.items() if isinstance(value, each)), tree)
    return describe_leaf(value, data) or {"type": "other", "class": kind.__name__}


def describe_container(value: Any) -> Tree:
    """Returns what a container has besides its elements."""
    kind = type(value)
    if kind is deque and value.maxlen is not None:
        return {"maxlen": value.maxlen}
    if kind is defaultdict and value.default_factory in FACTORIES.values():
        return {"factory": value.default_factory.__name__}
    if kind in MAPPINGS.values():
        return {"mapping": kind.__name__}
    return {} if kind in (dict, list, Items, *COLLECTIONS.values()) else {"subclass": kind.__name__}


def describe_leaf(value: Any, data: Any) -> Tree | None:
    for name in (name for name, (kind, _) in LEAVES.items() if kind is type(value)):
        tree = {"type": name} | (describe_time(value) if name in ("time", "datetime") else {})
        # A custom serializer may have written another form.
        with suppress(TypeError, ValueError, ArithmeticError):
            if str(read_leaf(tree, data)) == str(value):
                return tree
    return None


def describe_time(value: datetime | time) -> Tree:
    """Returns the parts of a time that RFC 3339 lacks."""
    zone, offset = value.tzinfo, value.utcoffset() or timedelta(0)
    is_named = type(zone) is timezone and value.tzname() != timezone(offset).tzname(None)
    parts = {
        "zone" if isinstance(value, datetime) else "time_zone": getattr(zone, "key", None),
        "zone_name": is_named and value.tzname(),
        "fold": value.fold,
        "value": offset % timedelta(minutes=1) and value.isoformat(),
    }
    return {key: each for key, each in parts.items() if each}


def read_leaf(tree: Tree, data: Any) -> Any:
    value: Any = LEAVES[tree["type"]][1](tree.get("value", data))
    if "zone" in tree:
        value = value.astimezone(ZoneInfo(tree["zone"]))
    elif "time_zone" in tree:
        value = value.replace(tzinfo=ZoneInfo(tree["time_zone"]))
    elif "zone_name" in tree:
        value = value.replace(tzinfo=timezone(value.utcoffset(), tree["zone_name"]))
    return value.replace(fold=1) if "fold" in tree else value


def describe_class(name: str, value: object, types: set[object]) -> Tree:
    tree: Tree = {"type": name, "class": getattr(model_class(value), "__name__", "")}
    return tree | {"among": True} if has_choice(types) else tree


def has_choice(types: set[object]) -> bool:
    """Returns whether an annotation names several classes. Otherwise a class may be renamed."""
    classes = (each for each in types if isinstance(each, type))
    return sum(issubclass(each, BaseModel | Enum) or hasattr(each, "__dataclass_fields__") for each in classes) > 1


def describe_fields(model: Any, data: Any) -> Tree:
    types = field_types(model.__class__)
    if isinstance(model, RootModel):
        root = describe(model.root, data, types["root"])
        # A step that selects a part finds it at the top.
        return {"root": root} | {key: root[key] for key in root.keys() & {"items", "at", "fields", "rest"}}
    if not isinstance(data, dict):
        return {"rest": ANY}
    names, extra = json_names(model.__class__), getattr(model, "__pydantic_extra__", None) or {}
    fields = {}
    for key, part in data.items():
        if names.get(key) in types:
            fields[key] = describe(getattr(model, names[key], None), part, types[names[key]])
        else:
            fields[key] = describe(extra[key], part, {Any}) if key in extra else ANY
    given = model.model_fields_set if isinstance(model, BaseModel) else types.keys()
    unset = [key for key in data if key in names and names[key] not in given]
    return of_fields(fields) | ({"unset": unset} if unset else {})


def describe_mapping(value: Mapping[Any, Any], data: dict[str, Any], types: set[object]) -> Tree:
    # A `TypedDict` may be reordered, and keys that are not strings can only be matched by order.
    is_by_name = all(type(key) is str for key in value) and value.keys() == data.keys()
    keys = list(data) if is_by_name else list(value)
    tree = of_fields({name: describe(value[key], data[name], types) for key, name in zip(keys, data, strict=True)})
    of_keys = {} if is_by_name else of_items(describe(key, name, types) for key, name in zip(keys, data, strict=True))
    return tree | {"keys": of_keys} if of_keys else tree


def of_items(trees: Iterable[Tree]) -> Tree:
    indexes: dict[str, int] = {}
    at = [indexes.setdefault(to_text(tree), len(indexes)) for tree in trees]
    items = [json.loads(text) for text in indexes]
    return {"items": items, "at": at} if len(items) > 1 else {"items": items} if any(items) else PLAIN


def of_fields(fields: Mapping[str, Tree]) -> Tree:
    texts = {key: to_text(tree) for key, tree in fields.items()}
    usual, count = next(iter(Counter(texts.values()).most_common(1)), ("{}", 0))
    rest = usual if count > 1 else "{}"
    tree = {"fields": {key: fields[key] for key in fields if texts[key] != rest}, "rest": json.loads(rest)}
    return {key: each for key, each in tree.items() if each}


def item_of(tree: Tree, index: int) -> Tree:
    if "items" not in tree:
        return ANY if tree.get("type") == "any" else PLAIN
    found: Tree = tree["items"][tree["at"][index] if "at" in tree else 0]
    return found


def field_of(tree: Tree, key: str) -> Tree:
    found: Tree = tree.get("fields", {}).get(key, tree.get("rest", ANY if tree.get("type") == "any" else PLAIN))
    return found


def to_text(tree: Tree) -> str:
    return json.dumps(tree, separators=(",", ":")) if tree else "{}"
