"""Tests that an annotated argument arrives as a direct call would pass it, or that the submission is refused."""

import json
import math
import os
import random
import re
import warnings
from collections import OrderedDict
from collections.abc import Generator, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, make_dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from types import GenericAlias
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4
from zoneinfo import ZoneInfo

import standard
from cluster import Cluster, equal, raises
from pydantic import AfterValidator, BaseModel, Field, PrivateAttr, RootModel, create_model, model_serializer
from typing_extensions import TypedDict

from stint import Client, errors, job
from stint._converter import Converter


class Color(StrEnum):
    RED = "red"


class Patch(BaseModel, extra="forbid"):
    name: str | None = None
    email: str | None = Field(default=None, alias="eMail")
    tags: list[str] = Field(default_factory=list)


class Subclass(Patch): ...


class Renamed(BaseModel):
    dry_run: bool = Field(default=False, serialization_alias="dryRun")


class Lossy(BaseModel):
    hidden: int = Field(default=0, exclude=True)
    other: int = Field(default=0, validation_alias="Other")
    cents: Annotated[int, AfterValidator(lambda euros: euros * 100)] = 0


class Stamped(BaseModel):
    id: Annotated[UUID, AfterValidator(lambda _: uuid4())]


class Open(BaseModel, extra="allow", frozen=True):
    count: int = 0


class Cached(BaseModel):
    _id: UUID = PrivateAttr(default_factory=uuid4)


class Created(BaseModel):
    kind: Literal["created"] = "created"
    id: UUID = Field(default_factory=uuid4)
    patch: Patch = Field(default_factory=Patch)


class Deleted(BaseModel):
    kind: Literal["deleted"] = "deleted"


class Custom(BaseModel):
    count: int = 1

    @model_serializer
    def serialize(self) -> dict[str, int]:
        return {"count": self.count}


class Node(BaseModel):
    children: list["Node"] = []
    parent: "Node | None" = Field(default=None, exclude=True)


class Row(TypedDict):
    id: int


@dataclass
class Batch:
    days: Iterable[date]


DAY = date(2027, 1, 4)
BERLIN = datetime(2027, 10, 31, 2, 30, fold=1, tzinfo=ZoneInfo("Europe/Berlin"))
UNTYPED: list[Any] = [
    "10115",
    "null",
    DAY,
    BERLIN,
    Decimal("9.90"),
    uuid4(),
    b"a",
    b"\xff",
    timedelta(hours=1),
    Path("a"),
]
# Annotations with values that must arrive, and with values that may be refused.
SUPPORTED: list[tuple[Any, list[Any]]] = [
    (int, [0, -(2**70)]),
    (float, [0.1, 1e300]),
    (str, ["", "null", '"ü"']),
    (bytes, [b"a"]),
    (Decimal, [Decimal("0.10")]),
    (date, [DAY]),
    (datetime, [datetime(2027, 1, 4, tzinfo=UTC), datetime(2027, 1, 4)]),
    (timedelta, [timedelta(days=-1, microseconds=1)]),
    (Color, [Color.RED]),
    (set[int], [{1, 2}]),
    (Row, [{"id": 1}]),
    (Patch, [Patch(), Patch(name="b"), Patch(eMail=None)]),
    (RootModel[list[Patch]], [RootModel[list[Patch]]([Patch(name="b")])]),
    (Renamed, [Renamed(), Renamed(dry_run=True), Renamed(dry_run=False)]),
    (Patch | Custom, [Patch(name='"\t:@1\\'), Custom()]),
    (Created | Deleted, [Created(), Deleted()]),
    (dict[str, Any], [{"a": each} for each in ([1, None, {"b": 0.5}], DAY, (1,), {1}, {1: 1}, math.nan)]),
    (float | None, [math.nan, math.inf]),
    (dict[int | str, int], [{1: 1}, {"1": 1}]),
    (Open, [Open.model_validate({"day": DAY})]),
    (Any, UNTYPED),
]
# The members have the same JSON. Each must arrive if the union is the whole annotation.
UNIONS: list[tuple[Any, list[Any]]] = [
    (str | date, [DAY, "2027-01-04"]),
    (Path | str | None, [Path("a"), "a//b", "null", None]),
    (str | Color, [Color.RED, "red"]),
    (list[int] | tuple[int, ...], [[1], (1,)]),
    (Patch | Renamed | Subclass, [Patch(), Renamed(), Subclass(name="b")]),
]
AMBIGUOUS: list[tuple[Any, list[Any]]] = [
    *UNIONS,
    (float, [2**53 + 1, Decimal("0.1")]),
    (dict[int | str, int], [{1: 1, "1": 2}]),
    (dict[str, Any], [{"a": Patch()}]),
    (Annotated[str, AfterValidator(str.lower)], ["A", "a"]),
    (re.Pattern, [re.compile("a", re.IGNORECASE)]),
    (Row, [{"id": 1, "more": 2}]),
    (Patch, [Subclass()]),
    (frozenset[Open], [frozenset([Open()])]),
    (Cached, [Cached()]),
    (Lossy, [Lossy.model_validate({name: 1}) for name in ("hidden", "Other", "cents")]),
]


def nest(generator: random.Random, hint: Any, value: Any) -> tuple[Any, Any]:
    match generator.randrange(6):
        case 0:
            return GenericAlias(list, hint), [value, value]
        case 1:
            return GenericAlias(dict, (int, hint)), {7: value}
        case 2:
            return GenericAlias(tuple, (str, hint)), ("a", value)
        case 3:
            return hint | None, value
        case 4:
            record = make_dataclass("Record", [("value", hint)])
            return record, record(value)
    model = create_model("Model", value=(hint, ...), note=(str, ""))
    return model, model(value=value)


def observe(value: Any) -> object:
    """Returns everything that a function can tell about a value, in a comparable form."""
    if isinstance(value, BaseModel):
        return type(value), value.model_fields_set, observe([dict(value), value.__pydantic_private__])
    if hasattr(value, "__dataclass_fields__"):
        return type(value), observe(vars(value))
    if isinstance(value, dict | list | tuple | frozenset):
        kind = list if isinstance(value, list) else type(value)
        return kind, [observe(each) for each in (value.items() if isinstance(value, dict) else value)]
    return type(value), str(value), getattr(getattr(value, "tzinfo", None), "key", None)


def send(hint: Any, value: object, on_change: Literal["error", "always"] = "error", *, is_exact: bool = False) -> Any:
    converter = Converter("the argument", hint, is_exact=is_exact)
    with warnings.catch_warnings(record=True, action=on_change, category=errors.ChangedArgumentWarning) as caught:
        text = converter.to_parameter(value)
    equal(len(caught), int(on_change == "always"))
    return converter.from_parameter(text)


def random_arguments_arrive_or_are_refused(cluster: Cluster, client: Client) -> None:
    seed = int(os.environ.get("SEED") or random.randrange(2**32))
    generator = random.Random(seed)
    for _ in range(1000):
        table = generator.choice([SUPPORTED, AMBIGUOUS])
        hint, values = generator.choice(table)
        value = generator.choice(values)
        for _ in range(generator.randrange(4)):
            hint, value = nest(generator, hint, value)
        case = f"SEED={seed}: {value!r} as {hint}"
        try:
            equal(observe(send(hint, value, is_exact=True)), observe(value), case)
        except TypeError as refusal:
            assert table is AMBIGUOUS and not isinstance(refusal, Warning), case


def a_value_arrives_or_is_refused_after_any_change(cluster: Cluster, client: Client) -> None:
    seed = int(os.environ.get("SEED") or random.randrange(2**32))
    generator, table, arrived = random.Random(seed), [*SUPPORTED, *UNIONS], 0
    for _ in range(1500):
        (old, values), (new, _) = generator.choice(table), generator.choice([*table, *[(Any, [])] * 5])
        value, depth = generator.choice(values), generator.randrange(3)
        for _ in range(depth):
            old, new, value = GenericAlias(list, old), GenericAlias(list, new), [value]
        sender, receiver = Converter("", old), Converter("", new)
        with suppress(TypeError):
            if generator.randrange(2):
                received = receiver.from_parameter(sender.to_parameter(value))
            else:
                received = receiver.from_result((result := sender.to_result(value)).encode(), result.encoding)
            arrived += 1
            # A class may be renamed, and gain fields.
            if '"class"' not in sender.to_result(value).encoding:
                equal(observe(received), observe(value), f"SEED={seed}: {value!r} from {old} to {new}")
    assert arrived > 200, arrived


def a_changed_model_takes_a_value_only_whole(cluster: Cluster, client: Client) -> None:
    old = create_model("Refund", order=(int, ...), cents=(int | None, None), note=(str, ""))
    sent = Converter("", list[old]).to_parameter([old(order=1, cents=500)])  # type: ignore[valid-type]

    def read(text: str, **fields: Any) -> Any:
        return dict(
            Converter("", GenericAlias(list, create_model("Renamed", order=(int, ...), **fields))).from_parameter(text)[
                0
            ]
        )

    equal(read(sent, cents=(int, ...), more=(int, 2)), {"order": 1, "cents": 500, "more": 2})
    equal(read(sent, __config__={"extra": "ignore"}), {"order": 1})
    raises(TypeError, "has the field 'cents'", read, sent)
    raises(TypeError, "cents", read, sent, cents=(str, ""))
    # JSON from a person may have more than the model needs, but not in place of a field.
    equal(read(str(sent)), {"order": 1})
    raises(TypeError, "has the field 'cents'", read, str(sent), amount=(int | None, None))


def the_marks_of_older_jobs_are_read(cluster: Cluster, client: Client) -> None:
    rows = Converter("", Iterable[Patch]).from_parameter('[{"name":"b","eMail"\t:null,"tags"\t:[]}]\t')
    equal(observe(next(rows)), observe(Patch(name="b")))
    mark = "    \t\t\t \t    \t\t\t \t\t   \t\t  \t \t\t  "
    equal(Converter("", str | date).from_parameter(f'"2027-01-04"{mark}'), DAY)


def the_member_of_a_union_arrives(cluster: Cluster, client: Client) -> None:
    for hint, values in UNIONS:
        equal(observe([send(hint, value) for value in values]), observe(values))
    # An older worker reads only the JSON.
    equal(json.loads(Converter("", str | date).to_parameter(DAY)), "2027-01-04")


def exact_arguments_accept_equal_values(cluster: Cluster, client: Client) -> None:
    cases: list[tuple[Any, object]] = [(float, 1), (str, Color.RED), (dict[str, date], OrderedDict(a=DAY))]
    for hint, value in cases:
        equal(send(hint, value, is_exact=True), value)
    for hint, value in [(Sequence[int], (0,)), (Iterable[int], range(1)), (Generator[int, None, None], iter([0]))]:
        equal(list(send(hint, value, is_exact=True)), [0])
    equal(send(Any, [DAY, Color.RED], is_exact=True), [DAY, "red"])


def standard_types_arrive_or_are_refused(cluster: Cluster, client: Client) -> None:
    for value in standard.ARRIVING + standard.others():
        for hint, sent in [(Any, value), (type(value), value), (dict[str, Any], {"a": value})]:
            for trip in (send_exactly, return_exactly):
                try:
                    equal(standard.state(trip(hint, sent)), standard.state(sent), f"{trip.__name__} as {hint}")
                except TypeError:
                    assert hint is type(value) or not any(value is each for each in standard.ARRIVING), (value, hint)


def send_exactly(hint: Any, value: object) -> object:
    return send(hint, value, is_exact=True)


def return_exactly(hint: Any, value: object) -> object:
    result = (converter := Converter("the result", hint)).to_result(value)
    return converter.from_result(result.encode(), result.encoding)


def documented_conversions_apply(cluster: Cluster, client: Client) -> None:
    event, appended = Created(), Patch()
    appended.tags.append("new")
    cases: list[tuple[Any, object, object]] = [
        (Iterable[int], range(2), [0, 1]),
        (Iterable[Patch], (Patch(name="b"),), [Patch(name="b")]),
        (dict[str, Iterable[date]], {"a": [DAY]}, {"a": [DAY]}),
        (list[Custom], [Custom(), Custom(count=2)] * 5_000, [Custom(), Custom(count=2)] * 5_000),
        (Batch, Batch([DAY]), Batch([DAY])),
        (float, 1, 1.0),
        (str, Color.RED, "red"),
        (tuple[Any, int], (Renamed(), 1), ({"dryRun": False}, 1)),
        (Patch, appended, appended),
        (Annotated[Created | Deleted, Field(discriminator="kind")], event, event),
    ]
    for hint, value, expected in cases:
        equal(observe(send(hint, value)), observe(expected))


def converted_arguments_are_sent_with_a_warning(cluster: Cluster, client: Client) -> None:
    tree = Node(children=[Node()])
    tree.children[0].parent = tree
    cases: list[tuple[Any, object, object]] = [
        (Patch, Subclass(name="b"), Patch(name="b")),
        (Row, {"id": 1, "more": 2}, {"id": 1}),
        (Lossy, Lossy(hidden=1), Lossy()),
        (Node, tree, Node(children=[Node()])),
    ]
    for hint, value, expected in cases:
        equal(observe(send(hint, value, "always")), observe(expected))
    # This validator is meant to give another value each time.
    assert isinstance(send(Stamped, Stamped(id=uuid4()), "always"), Stamped)


def a_loss_is_always_refused(cluster: Cluster, client: Client) -> None:
    cases: list[tuple[Any, object, str]] = [
        (Lossy, Lossy.model_validate({"hidden": 1, "Other": 1}), "value.other would arrive as its default"),
        (Lossy, Lossy(cents=1), "value.cents arrives changed: make its validator"),
        (dict[str, Any], {"a": {1: 1, "1": 2}}, "would lose entries"),
        (re.Pattern, re.compile("a", re.IGNORECASE), "would lose its flags"),
    ]
    for hint, value, message in cases:
        raises(TypeError, message, send, hint, value, "always")


def an_iterable_supports_next_and_two_passes(cluster: Cluster, client: Client) -> None:
    rows = send(Iterable[int], [0, 1, 2])
    equal([next(rows), list(rows), list(rows)], [0, [1, 2], [1, 2]])
    equal(send(Iterable[int], rows), [1, 2])
    equal(next(send(Iterable[int], []), None), None)


def an_iterator_stays_an_iterator(cluster: Cluster, client: Client) -> None:
    equal(observe(next(send(Iterable[Patch], iter([Patch()])))), observe(Patch()))


def an_unset_field_keeps_the_callers_default(cluster: Cluster, client: Client) -> None:
    caller, worker = (create_model("Payment", mode=(str, mode)) for mode in ("live", "sandbox"))
    received = Converter("", worker).from_parameter(Converter("", caller).to_parameter(caller()))
    equal((received.mode, received.model_fields_set), ("live", set()))


@job(name="noop")
def update(patch: Patch, options: Renamed) -> None: ...


TESTS = [
    random_arguments_arrive_or_are_refused,
    a_value_arrives_or_is_refused_after_any_change,
    a_changed_model_takes_a_value_only_whole,
    the_marks_of_older_jobs_are_read,
    standard_types_arrive_or_are_refused,
    documented_conversions_apply,
    converted_arguments_are_sent_with_a_warning,
    a_loss_is_always_refused,
    the_member_of_a_union_arrives,
    exact_arguments_accept_equal_values,
    an_iterable_supports_next_and_two_passes,
    an_iterator_stays_an_iterator,
    an_unset_field_keeps_the_callers_default,
]
