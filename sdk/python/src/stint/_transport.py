"""Makes one attempt at one replica, with grpcio's blocking or asyncio API.

The blocking transport never suspends, so the coroutines above it run to completion without an event loop.
"""

import asyncio
import contextvars
import sys
import threading
import time
from collections import Counter
from collections.abc import AsyncGenerator, Callable, Coroutine
from concurrent.futures import Future
from contextlib import closing, suppress
from typing import Any

import grpc

from . import _current
from . import _limits as limits
from ._attempt import Attempt, Reader, Requests
from ._failure import AttemptFailed, classify
from ._frameworks import cooperate_with_gevent
from ._patience import Silence
from ._settings import Options, Replica, authorization

CHANNEL_OPTIONS: dict[str, int | str] = {
    "grpc.enable_http_proxy": 0,
    # grpcio's own retries stay on one replica and hide the cause of the failure.
    "grpc.enable_retries": 0,
    "grpc.use_local_subchannel_pool": 1,
    # Despite its name, this is the connect timeout.
    "grpc.min_reconnect_backoff_ms": int(limits.CONNECT_TIMEOUT * 1000),
    "grpc.max_reconnect_backoff_ms": int(limits.BACKOFF_MAX * 1000),
    "grpc.dns_min_time_between_resolutions_ms": int(limits.BACKOFF_MAX * 1000),
    "grpc.keepalive_time_ms": int(limits.KEEPALIVE * 1000),
    "grpc.keepalive_timeout_ms": int(limits.KEEPALIVE * 1000),
    "grpc.http2.ping_timeout_ms": int(limits.KEEPALIVE * 1000),
    "grpc.http2.max_pings_without_data": 0,
    "grpc.max_receive_message_length": limits.RESPONSE_BYTES_MAX,
    "grpc.max_metadata_size": limits.HEADER_BYTES_MAX,
}
# Older versions do I/O on a channel only during a call. After a failed connect, calls end at once, so every further
# connect times out. Such a channel is replaced.
GRPC_RECONNECTS = tuple(map(int, grpc.__version__.split(".")[:2])) >= (1, 85)


class Transport:
    def __init__(self, options: Options, *, is_blocking: bool) -> None:
        self.leader = ""
        """The leader's id, from the last response."""
        self._is_blocking = is_blocking
        self._authorization = authorization(options)
        self._uses_job_token = options.get("token") is None and not options.get("token_file")
        self._options = list(CHANNEL_OPTIONS.items())
        if name := options.get("server_name"):
            self._options.append(("grpc.default_authority", name))
        self._lock = threading.RLock()
        self._channels: dict[object, Any] = {}
        self._calls_by_channel: Counter[object] = Counter()
        self._tasks: set[asyncio.Task[None]] = set()
        self.is_closed = False

    @property
    def _metadata(self) -> tuple[tuple[str, str], ...]:
        """The credentials of a call. In a shared process, they are those of the job that makes it."""
        job = _current.job.get() if self._uses_job_token else None
        token = job.token() if job else None
        return (("authorization", f"Bearer {token}"),) if token else self._authorization

    def start(self, replica: Replica, path: str, request: bytes, timeout: float) -> Attempt:
        """Sends a unary call. The caller must `end` it."""
        with self._lock:
            channel = self._channel(replica, owner=replica)
            method = channel.unary_unary(replica.prefix + path)
            call = (method.future if self._is_blocking else method)(request, timeout=timeout, metadata=self._metadata)
            self._calls_by_channel[channel] += 1
        return Attempt(replica, channel, call, call if self._is_blocking else asyncio.ensure_future(call))

    async def call(self, replica: Replica, path: str, request: bytes, timeout: float) -> bytes:
        """Makes a blocking unary call. `start` costs twice as much, because grpcio starts a thread for it."""
        with self._lock:
            channel = self._channel(replica, owner=replica)
            self._calls_by_channel[channel] += 1
        try:
            method = channel.unary_unary(replica.prefix + path)
            response, call = method.with_call(request, timeout=timeout, metadata=self._metadata)
        except grpc.RpcError as error:
            raise classify(error) from None
        finally:
            await self._end_call(replica, channel, is_stuck=False)
        self._record_headers(replica, call.initial_metadata())
        return bytes(response)

    async def wait(self, attempt: Attempt, seconds: float | None) -> bool:
        """Returns whether the attempt has ended within this time."""
        if not self._is_blocking:
            await asyncio.wait([attempt.future], timeout=seconds)
            # Closing a channel cancels its calls, but no caller was canceled.
            if self.is_closed and attempt.future.cancelled():
                raise ValueError("the client is closed")
        else:
            with suppress(grpc.FutureTimeoutError):
                attempt.future.exception(seconds)
        return bool(attempt.future.done())

    async def result(self, attempt: Attempt) -> bytes:
        """Returns the response of an attempt that has ended."""
        if error := attempt.error():
            raise error from None
        headers = attempt.call.initial_metadata()
        self._record_headers(attempt.replica, headers if self._is_blocking else await headers)
        return bytes(attempt.future.result())

    async def end(self, attempt: Attempt) -> None:
        is_over = not attempt.future.cancel() and not attempt.future.cancelled()
        attempt.call.cancel()
        is_stuck = is_over and str(attempt.error()).startswith("failed to connect") and not GRPC_RECONNECTS
        await self._end_call(attempt.replica, attempt.channel, is_stuck=is_stuck)

    async def stream(
        self,
        replica: Replica,
        path: str,
        request: bytes | Requests[Any],
        timeout: float | None = None,
        silence: Silence | None = None,
    ) -> AsyncGenerator[bytes, None]:
        """With `silence`, the stream also has empty messages, and fails if even those stay out."""
        # A client has few two-way streams, and opens them often. Any other stream gets its own connection, because 128
        # would fill a shared one and block all other calls.
        owner, call, writer = object() if isinstance(request, bytes) else replica, None, None
        with self._lock:
            channel = self._channel(replica, owner)
            self._calls_by_channel[channel] += 1
        path, is_stuck = replica.prefix + path, False
        metadata = (*self._metadata, ("stint-heartbeats", "1")) if silence else self._metadata
        try:
            if isinstance(request, bytes):
                call = channel.unary_stream(path)(request, timeout=timeout, metadata=metadata)
            elif self._is_blocking:
                call = channel.stream_stream(path)(iter(request), timeout=timeout, metadata=metadata)
            else:
                call = channel.stream_stream(path)(timeout=timeout, metadata=metadata)
                writer = asyncio.create_task(request.write_to(call))
            with closing(Reader(call, is_blocking=self._is_blocking)) as reader:
                while (message := await reader.next(silence.timeout() if silence else None)) is not None:
                    if silence:
                        silence.attempts = 0
                    yield message
        except grpc.RpcError as error:
            failure = classify(error)
            is_stuck = str(failure).startswith("failed to connect") and not GRPC_RECONNECTS
            raise failure from None
        except TimeoutError:
            if silence:
                silence.attempts += 1
            raise AttemptFailed("the stream has gone silent") from None
        finally:
            if not isinstance(request, bytes):
                request.close()
                if call is not None:
                    call.cancel()
                if writer:
                    writer.cancel()
            await self._end_call(replica, channel, is_stuck=is_stuck)
            if isinstance(request, bytes):
                await self._release(owner)

    def caller(self) -> object:
        """Returns a value that is equal for the calls that have the same credentials."""
        return self._metadata

    def future(self) -> Any:
        """Returns a future for `resolve` and `outcome`."""
        return Future() if self._is_blocking else asyncio.get_running_loop().create_future()

    async def outcome(self, future: Any, seconds: float | None) -> Any:
        """Returns or raises the value of a future. Raises `TimeoutError` after `seconds`."""
        if self._is_blocking:
            value = future.result(seconds)
        else:
            async with asyncio.timeout(seconds):
                value = await future
        if isinstance(value, Exception):
            raise value
        return value

    def spawn(self, work: Coroutine[Any, Any, None], on_end: Callable[[], None]) -> Callable[[], object]:
        """Starts work that outlasts its caller, in a task or a thread. Returns a function that cancels a task."""
        if not self._is_blocking:
            self._tasks.add(task := asyncio.create_task(work))
            task.add_done_callback(self._tasks.discard)
            task.add_done_callback(lambda _: on_end())
            return task.cancel

        def run() -> None:
            try:
                with suppress(StopIteration):
                    work.send(None)
            finally:
                on_end()

        threading.Thread(target=contextvars.copy_context().run, args=[run], name="stint-shared", daemon=True).start()
        return lambda: None

    async def sleep(self, seconds: float) -> None:
        if self._is_blocking:
            time.sleep(seconds)
        else:
            await asyncio.sleep(seconds)

    async def close(self) -> None:
        with self._lock:
            self.is_closed = True
        for owner in list(self._channels):
            await self._release(owner)

    def _record_headers(self, replica: Replica, headers: Any) -> None:
        metadata = dict(tuple(headers))
        replica.id, self.leader = metadata.get("stint-replica", ""), metadata.get("stint-leader", "")

    def _channel(self, replica: Replica, owner: object) -> Any:
        """Creates channels on first use, because an asyncio channel is bound to the loop that is running then."""
        api: Any = grpc if self._is_blocking else grpc.aio
        with self._lock:
            if self.is_closed:
                raise ValueError("the client is closed")
            if owner not in self._channels:
                if self._is_blocking:
                    cooperate_with_gevent()
                target = f"dns:///{replica.address}"
                if replica.credentials is None:
                    self._channels[owner] = api.insecure_channel(target, self._options)
                else:
                    self._channels[owner] = api.secure_channel(target, replica.credentials, self._options)
            return self._channels[owner]

    async def _end_call(self, replica: Replica, channel: object, *, is_stuck: bool) -> None:
        """Stops using a stuck channel, and closes it after its last call, because closing cancels calls."""
        with self._lock:
            if is_stuck and self._channels.get(replica) is channel:
                # Until then it is its own owner.
                self._channels[channel] = self._channels.pop(replica)
            self._calls_by_channel[channel] -= 1
            if self._calls_by_channel[channel]:
                return
            del self._calls_by_channel[channel]
        await self._release(channel)

    async def _release(self, owner: object) -> None:
        # Closing waits for a grpcio thread, which has already stopped during interpreter shutdown.
        if not sys.is_finalizing() and (channel := self._channels.pop(owner, None)):
            closed = channel.close()
            if not self._is_blocking:
                await closed


def resolve(future: Any, value: object) -> None:
    """Completes a future, unless it has a value or its caller was canceled."""
    if not future.done():
        future.set_result(value)
