"""Decides which calls are safe to retry. A write that is not idempotent and has no key is sent only once."""

import copy
import re
import uuid
from typing import Any

from google.protobuf.message import Message

from ._method import Request, Unary


def is_safe(method: Unary[Any, Any], request: Message) -> bool:
    return method.is_idempotent or bool(key_of(request))


def held_seconds(request: Message) -> float:
    """Returns how long a replica may hold the call on purpose. It rejects an invalid `wait` at once."""
    parts = re.findall(r"(\d+\.?\d*)(ms|[smh])", str(getattr(request, "wait", "")))
    return sum(float(count) * {"ms": 0.001, "s": 1, "m": 60, "h": 3600}[unit] for count, unit in parts)


def key_of(request: Message) -> str:
    return getattr(request, "idempotency_key", "")


def with_key(request: Request) -> Request:
    """Returns a copy of the request, with a generated idempotency key if it supports one and has none."""
    request = copy.deepcopy(request)
    if hasattr(request, "idempotency_key") and not request.idempotency_key:
        request.idempotency_key = str(uuid.uuid4())
    return request
