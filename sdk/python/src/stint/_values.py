"""Converts Python values to API fields. `None` leaves a field at its default."""

import os
import re
from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta

from google.protobuf.timestamp_pb2 import Timestamp

from . import v0

Duration = str | timedelta
Delay = Duration | float


def duration(value: Duration | None) -> str | None:
    # Round up, because a deadline of 0 means no deadline.
    return f"{-(-value // timedelta(milliseconds=1))}ms" if isinstance(value, timedelta) else value


def delay(value: Delay) -> str:
    """Converts a delay. A number counts seconds, and so does a string of digits, as in a Retry-After header."""
    if isinstance(value, str) and not value.isdecimal():
        if not re.fullmatch(r"([0-9]+(\.[0-9]+)?(ms|s|m|h|d))+", value):
            raise ValueError(f'{value!r} is not a delay: use seconds, a timedelta, or a duration such as "1m30s"')
        return value
    span = value if isinstance(value, timedelta) else timedelta(seconds=float(value))
    # A delay that was computed from a point in time can have passed already.
    return str(duration(max(span, timedelta(0))))


def timestamp(value: datetime | None) -> Timestamp | None:
    if value is None:
        return None
    # Python treats a naive datetime as local time, but protobuf treats it as UTC.
    if value.utcoffset() is None:
        raise ValueError(f"{value} has no time zone: add one, for example with .astimezone()")
    message = Timestamp()
    message.FromDatetime(value)
    return message


def string_list(value: str | Iterable[str]) -> list[str]:
    return value.split(",") if isinstance(value, str) else list(value)


def parameters(entries: Mapping[str, str] | None) -> v0.StringMap | None:
    for name, value in (entries or {}).items():
        if not isinstance(value, str):
            raise TypeError(f"parameter {name!r} must be str, not {type(value).__name__}")
    return None if entries is None else v0.StringMap(entries=entries)


def encodings(entries: Mapping[str, str] | None) -> v0.StringMap | None:
    """Returns the encodings of the parameters that a function has encoded."""
    found = {name: each for name, text in (entries or {}).items() if (each := getattr(text, "encoding", ""))}
    return v0.StringMap(entries=found) if found else None


def capacity(entries: Mapping[str, int] | None) -> v0.CapacityMap | None:
    return None if entries is None else v0.CapacityMap(entries=entries)


def set_variables(variables: Mapping[str, str | None]) -> None:
    """Sets environment variables, and removes those whose value is `None`."""
    for name, value in variables.items():
        if value is None:
            os.environ.pop(name, None)
        elif os.environ.get(name) != value:
            os.environ[name] = value
