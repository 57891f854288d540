"""One attempt at one replica, by blocking grpcio or by its asyncio form.

The blocking wire never suspends, so that all coroutines above it run to their end without an event loop.
"""

import asyncio
import sys
import threading
import time
from collections.abc import AsyncGenerator
from typing import Any

import grpc

from . import _limits as limits
from ._failure import meaning
from ._settings import Options, Replica, authorization

CHANNEL: dict[str, int | str] = {
    "grpc.enable_http_proxy": 0,
    # grpcio's own retries stay with one replica, and hide why it fails.
    "grpc.enable_retries": 0,
    "grpc.use_local_subchannel_pool": 1,
    # Despite its name, this is how long connecting may take.
    "grpc.min_reconnect_backoff_ms": int(limits.CONNECT_MAX * 1000),
    "grpc.max_reconnect_backoff_ms": int(limits.PAUSE_MAX * 1000),
    "grpc.dns_min_time_between_resolutions_ms": int(limits.PAUSE_MAX * 1000),
    "grpc.keepalive_time_ms": int(limits.PING * 1000),
    "grpc.keepalive_timeout_ms": int(limits.PING * 1000),
    "grpc.http2.ping_timeout_ms": int(limits.PING * 1000),
    "grpc.http2.max_pings_without_data": 0,
    "grpc.max_receive_message_length": limits.ANSWER_BYTES_MAX,
    "grpc.max_metadata_size": limits.HEADER_BYTES_MAX,
}


class Wire:
    def __init__(self, options: Options, *, is_blocking: bool) -> None:
        self.leader = ""
        """Its id, as the last answer said."""
        self._is_blocking = is_blocking
        self._metadata = authorization(options)
        self._options = list(CHANNEL.items())
        if name := options.get("server_name"):
            self._options.append(("grpc.default_authority", name))
        self._lock = threading.Lock()
        self._channels: dict[object, Any] = {}
        self._is_closed = False

    async def ask(self, replica: Replica, path: str, request: bytes, timeout: float) -> bytes:
        method = self._channel(replica, owner=replica).unary_unary(path)
        try:
            if self._is_blocking:
                answer, call = method.with_call(request, timeout=timeout, metadata=self._metadata)
                headers = call.initial_metadata()
            else:
                call = method(request, timeout=timeout, metadata=self._metadata)
                answer, headers = await call, await call.initial_metadata()
        except grpc.RpcError as error:
            raise meaning(error) from None
        said = dict(tuple(headers))
        replica.id, self.leader = said.get("stint-replica", ""), said.get("stint-leader", "")
        return bytes(answer)

    async def listen(
        self, replica: Replica, path: str, request: bytes, timeout: float | None = None
    ) -> AsyncGenerator[bytes, None]:
        # Each stream has a connection of its own: 128 of them would fill a shared one, and hold up all calls.
        owner = object()
        method = self._channel(replica, owner).unary_stream(path)
        try:
            call = method(request, timeout=timeout, metadata=self._metadata)
            if self._is_blocking:
                for message in call:
                    yield message
            else:
                while isinstance(message := await call.read(), bytes):
                    yield message
        except grpc.RpcError as error:
            raise meaning(error) from None
        finally:
            await self._release(owner)

    async def sleep(self, seconds: float) -> None:
        if self._is_blocking:
            time.sleep(seconds)
        else:
            await asyncio.sleep(seconds)

    async def close(self) -> None:
        with self._lock:
            self._is_closed = True
        for owner in list(self._channels):
            await self._release(owner)

    def _channel(self, replica: Replica, owner: object) -> Any:
        """Made at its first use: one of asyncio belongs to the loop that runs then."""
        form: Any = grpc if self._is_blocking else grpc.aio
        with self._lock:
            if self._is_closed:
                raise ValueError("the client is closed")
            if owner not in self._channels:
                target = f"dns:///{replica.address}"
                if replica.credentials is None:
                    self._channels[owner] = form.insecure_channel(target, self._options)
                else:
                    self._channels[owner] = form.secure_channel(target, replica.credentials, self._options)
            return self._channels[owner]

    async def _release(self, owner: object) -> None:
        # Closing waits for a thread of grpcio, which no longer runs when the interpreter exits.
        if not sys.is_finalizing() and (channel := self._channels.pop(owner, None)):
            closed = channel.close()
            if not self._is_blocking:
                await closed
