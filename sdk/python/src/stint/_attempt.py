"""A unary call and a stream in progress, with grpcio's blocking or asyncio API."""

import asyncio
import math
import queue
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Generic, TypeVar

import grpc

from . import _limits as limits
from . import errors
from ._failure import AttemptFailed, classify
from ._settings import Replica

Item = TypeVar("Item")


@dataclass
class Attempt:
    replica: Replica
    channel: object
    call: Any
    future: Any
    started: float = field(default_factory=time.monotonic)

    def time_left(self, timeout: float) -> float:
        return self.started + timeout - time.monotonic()

    def error(self) -> Exception | None:
        error: Exception | None = self.future.exception()
        return classify(error) if isinstance(error, grpc.RpcError) else error

    def may_have_applied(self) -> bool:
        error = self.error() if self.future.done() and not self.future.cancelled() else None
        return error is None or (isinstance(error, AttemptFailed) and error.may_have_applied)

    def is_answered(self) -> bool:
        """Returns whether the attempt has ended with a response, or with a refusal that any replica would give."""
        if not self.future.done():
            return False
        error = self.error()
        return not isinstance(error, AttemptFailed | errors.TooManyRequests)


class Requests(Generic[Item]):
    """The client's side of a two-way stream. The items that are put while a request is sent share the next one."""

    def __init__(self, encode: Callable[[list[Item]], bytes], items_max: int, *, is_blocking: bool) -> None:
        self._encode, self._items_max, self._is_closed = encode, items_max, False
        self._items: Any = queue.SimpleQueue() if is_blocking else asyncio.Queue()

    def put(self, item: Item) -> None:
        if not self._is_closed:
            self._items.put_nowait(item)

    def close(self) -> None:
        self._is_closed = True
        self._items.put_nowait(None)

    def __iter__(self) -> Iterator[bytes]:
        while first := self._items.get():
            yield self._join(first)

    async def write_to(self, call: Any) -> None:
        # The reader reports a failure. Given an iterator, grpcio would log a warning too.
        with suppress(grpc.RpcError, asyncio.InvalidStateError):
            while first := await self._items.get():
                await call.write(self._join(first))
            await call.done_writing()

    def _join(self, first: Item) -> bytes:
        items = [first, *(self._items.get_nowait() for _ in range(min(self._items.qsize(), self._items_max - 1)))]
        if not items[-1]:
            self.close()
        return self._encode([item for item in items if item])


class Reader:
    """Reads a stream's messages with a timeout. A blocking read has none, so a thread cancels it."""

    def __init__(self, call: Any, *, is_blocking: bool) -> None:
        self._call, self._is_blocking = call, is_blocking
        self._end = math.inf
        self._closed = threading.Event()
        self._has_expired = False
        if is_blocking:
            threading.Thread(target=self._watch, name="stint-stream", daemon=True).start()

    async def next(self, seconds: float | None) -> bytes | None:
        """Returns the next message, or `None` at the end. Raises `TimeoutError`."""
        if not self._is_blocking:
            async with asyncio.timeout(seconds):
                message = await self._call.read()
            return message if isinstance(message, bytes) else None
        self._end = math.inf if seconds is None else time.monotonic() + seconds
        try:
            return next(self._call, None)
        except grpc.RpcError:
            if self._has_expired:
                raise TimeoutError from None
            raise
        finally:
            self._end = math.inf

    def close(self) -> None:
        self._closed.set()

    def _watch(self) -> None:
        while not self._closed.wait(min(self._end - time.monotonic(), limits.STREAM_IDLE_TIMEOUT)):
            if time.monotonic() >= self._end:
                self._has_expired = True
                self._call.cancel()
                return
