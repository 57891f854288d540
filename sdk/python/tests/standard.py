"""Values of the types of Python's standard library."""

import builtins
import collections
import datetime
import decimal
import fractions
import http.cookies
import ipaddress
import os
import pathlib
import re
import time
import types
import urllib.parse
import uuid
import zoneinfo
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

BERLIN = zoneinfo.ZoneInfo("Europe/Berlin")
# These need no annotation.
ARRIVING: list[Any] = [
    collections.Counter("aab"),
    collections.OrderedDict(b=1, a=2),
    collections.defaultdict(list, a=[1]),
    collections.deque([1], maxlen=3),
    datetime.datetime(2027, 10, 31, 2, 30, fold=1),
    datetime.datetime(1890, 1, 1, tzinfo=BERLIN),
    datetime.datetime(2027, 1, 1, tzinfo=datetime.timezone(datetime.timedelta(hours=1), "CET")),
    datetime.time(2, fold=1, tzinfo=BERLIN),
    datetime.timedelta.max,
    decimal.Decimal("1E+3"),
    {(1, 2)},
    -0.0,
    uuid.uuid4(),
]
MODULES = [builtins, collections, datetime, decimal, fractions, http.cookies, ipaddress, pathlib, types, zoneinfo]
ARGUMENTS: list[tuple[Any, ...]] = [
    (),
    (1,),
    ("a=b",),
    ("::1",),
    ("UTC",),
    (b"\xff",),
    ([1, 2],),
    ({"a": 1},),
    (1, 2, 3),
]


def others() -> list[Any]:
    """Returns what the classes of some modules make of a few arguments. An iterator is documented to become a list."""
    values: list[Any] = [time.gmtime(0), os.stat("/"), urllib.parse.urlparse("a://b"), re.compile("a", re.IGNORECASE)]
    values += [collections.defaultdict(lambda: 1), "\ud800", re.match("a", "a"), len, ...]
    for kind in {
        each for module in MODULES for name, each in vars(module).items() if name[0] != "_" and isinstance(each, type)
    }:
        for arguments in ARGUMENTS:
            with suppress(Exception):
                values.append(kind(*arguments))
    return [value for value in values if not isinstance(value, Iterator)]


def state(value: Any) -> object:
    """Returns the class and the contents of a value. The class of a fixed time zone does not matter."""
    if isinstance(value, datetime.datetime | datetime.time):
        return type(value), value.isoformat(), value.fold, value.tzname()
    if isinstance(value, set | frozenset):
        return type(value), sorted(map(repr, value))
    if type(value) is dict:
        return [(state(key), state(each)) for key, each in value.items()]
    return type(value), repr(value), isinstance(value, Mapping) and list(value.items())
