"""Rebuilds the value that was sent, from its JSON and the tree that `_encoding` has written.

Classes come only from the annotation, through the value that pydantic has decoded. A job never chooses code to import.
"""

from collections import defaultdict, deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from enum import Enum
from itertools import chain, repeat
from typing import Any

from pydantic import AliasPath, BaseModel, PydanticUserError, RootModel, TypeAdapter, ValidationError

from ._encoding import COLLECTIONS, FACTORIES, LEAVES, MAPPINGS, PLAIN, Tree, field_of, has_choice, item_of, read_leaf
from ._fidelity import field_types, is_equal, is_model, json_names, model_class, resolved_hints

# Stands for a part that the annotation has not decoded.
MISSING: Any = object()
# The parts of a time that pydantic does not read from its JSON.
TIME_KEYS = ("zone", "time_zone", "value")


class Misfit(TypeError):
    """The code cannot take a value as it was sent."""


class Restorer:
    """Restores the part of a value that one annotation covers: an argument, a result, or a field of a model."""

    def __init__(self, types: set[object], *, is_field: bool = False, drops_fields: bool = True) -> None:
        """With `drops_fields`, JSON without an encoding may have more keys than a model, unless it also lacks one."""
        self._types, self._is_field, self._drops_fields = types, is_field, drops_fields
        self.has_replaced = False
        """Whether the result differs from what pydantic has decoded, so that it has yet to be validated."""

    def restore(self, tree: Tree, data: Any, decoded: Any, path: str = "value") -> Any:
        name = tree.get("type")
        if name == "any":
            return self._check_untyped(tree, data, decoded, path)
        if name in LEAVES:
            return self._choose(
                read_leaf(tree, data),
                decoded,
                is_exact=name in ("base64", "float") or not tree.keys().isdisjoint(TIME_KEYS),
            )
        if name in ("model", "enum", "other"):
            self._check_class(tree, decoded, path)
            return self._restore_model(tree, data, decoded, path) if name == "model" else decoded
        if name not in (None, "namedtuple", *COLLECTIONS):
            raise Misfit(f"{path} has the type {name!r}, which this version of the package does not know")
        # An iterator in a model is one in a direct call too.
        if isinstance(decoded, Iterator) and not isinstance(decoded, list):
            return decoded
        if isinstance(data, list):
            return self._restore_container(tree, self._restore_items(tree, data, decoded, path), path)
        if isinstance(data, dict):
            return self._restore_container(tree, self._restore_mapping(tree, data, decoded, path), path)
        return self._choose(data, decoded)

    def _choose(self, sent: Any, decoded: Any, *, is_exact: bool = False) -> Any:
        is_same_type = type(sent) is type(decoded)
        if is_same_type and is_equal(sent, decoded):
            return sent
        # A direct call would run the validators of a model too.
        if is_same_type and self._is_field and not is_exact:
            return decoded
        self.has_replaced = True
        return sent

    def _check_class(self, tree: Tree, decoded: Any, path: str) -> None:
        found = getattr(model_class(decoded), "__name__", "")
        may_be_renamed = not tree.get("among") and not has_choice(self._types)
        is_of_kind = {"model": is_model(decoded), "enum": isinstance(decoded, Enum)}.get(tree["type"])
        if is_of_kind is False or (found != tree["class"] and not (is_of_kind and may_be_renamed)):
            raise Misfit(f"{path} was sent as {tree['class']}: annotate it with that class")

    def _restore_container(self, tree: Tree, value: Any, path: str) -> Any:
        """Gives a plain container its class again. An annotation that leaves no part untyped has chosen the class."""
        if "maxlen" in tree:
            return deque(value, tree["maxlen"])
        if type(value) is dict and Any in self._types:
            if "factory" in tree:
                return defaultdict(FACTORIES[tree["factory"]], value)
            if "mapping" in tree:
                return MAPPINGS[tree["mapping"]](value)
        name = tree.get("subclass", type(value).__name__)
        is_annotated = Any not in self._types or (path == "value" and self._types != {Any})
        if name != type(value).__name__ and not is_annotated:
            raise Misfit(f"{path} was sent as {name}: convert it to a {type(value).__name__}, or annotate it as one")
        return value

    def _restore_items(self, tree: Tree, data: list[Any], decoded: Any, path: str) -> Any:
        kind: Any = COLLECTIONS.get(tree.get("type", ""), list)
        if "names" in tree:
            if list(getattr(decoded, "_fields", ())[: len(data)]) != tree["names"]:
                raise Misfit(f"{path} was sent as a named tuple with the fields {', '.join(tree['names'])}")
            kind = type(decoded)
        elif self._is_field and isinstance(decoded, kind) and len(decoded) != len(data):
            return decoded
        parts = list(decoded) if isinstance(decoded, list | tuple | deque) else []
        had_replaced = self.has_replaced
        try:
            pairs = enumerate(zip(data, chain(parts, repeat(MISSING)), strict=False))
            items = [self.restore(item_of(tree, at), each, part, f"{path}[{at}]") for at, (each, part) in pairs]
        except Misfit:
            # The members of a set cannot be paired with their JSON.
            if not (isinstance(decoded, set | frozenset) and type(decoded) is kind and len(decoded) == len(data)):
                raise
            self.has_replaced = had_replaced
            return decoded
        if "names" in tree:
            return kind(*items, *parts[len(items) :])
        self.has_replaced |= not isinstance(decoded, kind) or len(decoded) != len(items)
        return (type(decoded) if kind is list and isinstance(decoded, list) else kind)(items)

    def _restore_mapping(self, tree: Tree, data: dict[str, Any], decoded: Any, path: str) -> Any:
        known = decoded if isinstance(decoded, dict) else {}
        keys = list(data)
        if "keys" in tree or any(type(key) is not str for key in known):
            keys = self._restore_items(tree.get("keys", PLAIN), keys, list(known), f"a key of {path}")
        items = {
            key: self.restore(field_of(tree, name), part, known.get(key, MISSING), f"{path}[{name!r:.40}]")
            for key, (name, part) in zip(keys, data.items(), strict=True)
        }
        self.has_replaced |= known is not decoded or len(known) != len(items)
        # This keeps the class that the annotation asks for, such as `OrderedDict`.
        known.clear()
        for key, each in items.items():
            known[key] = each
        return known

    def _restore_model(self, tree: Tree, data: Any, model: Any, path: str) -> Any:
        kind = model.__class__
        if isinstance(model, RootModel):
            self._restore_field(model, "root", tree.get("root", tree), data, path)
            return model
        if not isinstance(data, dict) or "root" in tree:
            return model
        names, extra = json_names(kind), getattr(model, "__pydantic_extra__", None) or {}
        unset = tree.get("unset", ())
        if isinstance(model, BaseModel):
            model.model_fields_set.difference_update(map(names.get, unset))
        if converts_input(kind):
            return model
        for key, part in data.items():
            if key in names:
                self._restore_field(model, names[key], field_of(tree, key), part, f"{path}.{key}")
            elif key in extra:
                extra[key] = Restorer({Any}).restore(field_of(tree, key), part, extra[key], f"{path}.{key}")
            elif key not in unset and not self._may_drop(tree, data, kind):
                raise Misfit(f"{path} has the field {key!r:.40}, which {kind.__name__} lacks")
        return model

    def _may_drop(self, tree: Tree, data: dict[str, Any], kind: type) -> bool:
        config = getattr(kind, "model_config", None) or getattr(kind, "__pydantic_config__", {})
        names = json_names(kind)
        is_complete = {names[key] for key in data if key in names} >= field_types(kind).keys()
        return config.get("extra") == "ignore" or (tree["type"] == "any" and self._drops_fields and is_complete)

    def _restore_field(self, model: Any, name: str, tree: Tree, data: Any, path: str) -> None:
        kind, decoded = model.__class__, getattr(model, name, MISSING)
        if tree == PLAIN and decoded == data:
            return
        field = Restorer(field_types(kind).get(name, {Any}), is_field=True, drops_fields=self._drops_fields)
        value = field.restore(tree, data, decoded, path)
        if field.has_replaced and not accepts(kind, name, value):
            raise Misfit(f"{path} was sent as {type(value).__name__}, which {kind.__name__} does not take there")
        object.__setattr__(model, name, value)

    def _check_untyped(self, tree: Tree, data: Any, decoded: Any, path: str) -> Any:
        """Returns the value as its annotation reads it, unless that has lost a field."""
        if decoded is MISSING:
            raise Misfit(f"{path} does not fit")
        if is_model(decoded):
            return self._restore_model(tree, data, decoded, path)
        if isinstance(data, list) and isinstance(decoded, list | tuple | deque) and len(data) == len(decoded):
            for index, (each, part) in enumerate(zip(data, decoded, strict=True)):
                self._check_untyped(item_of(tree, index), each, part, f"{path}[{index}]")
        elif isinstance(data, dict) and isinstance(decoded, Mapping):
            if decoded.keys() < data.keys() and not (self._drops_fields and not has_optional_keys(self._types)):
                raise Misfit(f"{path} has the key {min(data.keys() - decoded.keys())!r:.40}, which its type lacks")
            for key in data.keys() & decoded.keys():
                self._check_untyped(field_of(tree, key), data[key], decoded[key], f"{path}[{key!r:.40}]")
        return decoded


def has_optional_keys(types: set[object]) -> bool:
    return any(getattr(each, "__optional_keys__", None) for each in types)


def converts_input(kind: type) -> bool:
    """Returns whether a model reads its input with its own code, which is how it takes the fields of older versions."""
    validators = getattr(getattr(kind, "__pydantic_decorators__", None), "model_validators", {})
    aliases = (field.validation_alias for field in getattr(kind, "__pydantic_fields__", {}).values())
    has_paths = any(isinstance(each, AliasPath) for alias in aliases for each in getattr(alias, "choices", [alias]))
    return has_paths or any(each.info.mode in ("before", "wrap") for each in validators.values())


def accepts(kind: Any, name: str, value: object) -> bool:
    field = getattr(kind, "__pydantic_fields__", {}).get(name)
    with suppress(PydanticUserError, ValidationError):
        adapter = TypeAdapter[Any](field.rebuild_annotation() if field else resolved_hints(kind).get(name, Any))
        return is_equal(value, adapter.validate_python(value, strict=True))
    return False
