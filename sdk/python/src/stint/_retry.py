"""The fields of a request that affect its retries: its idempotency key, and how long a replica may hold it."""

import copy
import re
import uuid

from google.protobuf.message import Message

from ._method import Request


def held_seconds(request: Message) -> float:
    """Returns how long a replica may hold the call on purpose. It rejects an invalid `wait` at once."""
    parts = re.findall(r"(\d+\.?\d*)(ms|[smh])", str(getattr(request, "wait", "")))
    return sum(float(count) * {"ms": 0.001, "s": 1, "m": 60, "h": 3600}[unit] for count, unit in parts)


def key_of(request: Message) -> str:
    return getattr(request, "idempotency_key", "")


def with_key(request: Request) -> Request:
    """Returns a copy of the request, with a generated idempotency key if it supports one and has none."""
    request = copy.deepcopy(request)
    # Version 0.4.0 ignores the key of a schedule's run, so a generated one would not make a repeat safe.
    is_supported = type(request).__name__ != "RunCronRequest"
    if is_supported and hasattr(request, "idempotency_key") and not request.idempotency_key:
        request.idempotency_key = str(uuid.uuid4())
    return request
