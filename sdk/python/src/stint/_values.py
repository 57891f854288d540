"""Values of Python as the API takes them. `None` leaves a field to its default."""

from collections.abc import Iterable, Mapping
from datetime import datetime, timedelta

from . import v0

Duration = str | timedelta


def duration(value: Duration | None) -> str | None:
    # Rounded up, since a deadline of 0 is none at all.
    return f"{-(-value // timedelta(milliseconds=1))}ms" if isinstance(value, timedelta) else value


def moment(value: datetime | None) -> datetime | None:
    # Python reads such a time as local, protobuf as UTC.
    if value is not None and value.utcoffset() is None:
        raise ValueError(f"{value} has no time zone: give it one, as with .astimezone()")
    return value


def words(value: str | Iterable[str]) -> list[str]:
    return value.split(",") if isinstance(value, str) else list(value)


def parameters(entries: Mapping[str, str] | None) -> v0.StringMap | None:
    for name, value in (entries or {}).items():
        if not isinstance(value, str):
            raise TypeError(f"parameter {name!r} is {type(value).__name__}, and must be str")
    return None if entries is None else v0.StringMap(entries=entries)


def capacity(entries: Mapping[str, int] | None) -> v0.CapacityMap | None:
    return None if entries is None else v0.CapacityMap(entries=entries)
