"""Keeps the import's servers from `socketserver`, such as an endpoint for metrics, in the preloaded process.

A fork needs neither their threads nor their sockets. It is made while no request is in the application's code, which
may hold a lock.
"""

import socket
import sys
import threading
import time
from collections.abc import Iterator
from types import FrameType
from typing import Any

from . import _limits as limits

LOOPS = ("BaseServer.serve_forever", "ThreadingMixIn.process_request_thread")
# The modules in which a server waits for a connection or a request.
WAITING = {"http.client", "http.server", "selectors", "socket", "socketserver", "ssl", "wsgiref.simple_server"}


class Servers:
    def __init__(self) -> None:
        self._servers: dict[object, Any] = {}

    def threads(self) -> dict[threading.Thread, bool]:
        """Returns the other threads that belong to a server, and whether each is idle."""
        frames, found = sys._current_frames(), {}
        for thread in threading.enumerate():
            is_idle = True
            for frame in stack(frames.get(thread.ident or 0) if thread is not threading.current_thread() else None):
                module = frame.f_globals.get("__name__")
                if module == "socketserver" and frame.f_code.co_qualname in LOOPS:
                    server, found[thread] = frame.f_locals["self"], is_idle
                    self._servers[port(server.socket.type, server.server_address)] = server
                    break
                is_idle = is_idle and module in WAITING
        return found

    def wait_until_idle(self) -> None:
        """Makes no system call after its last check, so that the caller still holds the GIL when it forks."""
        end = time.monotonic() + limits.THREAD_IDLE_TIMEOUT
        while self._servers and not all(self.threads().values()) and time.monotonic() < end:
            time.sleep(limits.THREAD_IDLE_POLL_INTERVAL)

    def is_served(self, each: socket.socket) -> bool:
        """Returns whether a socket is a server's listener, or a connection that it has accepted."""
        return port(each.type, each.getsockname()) in self._servers

    def mark_stopped(self) -> None:
        """Keeps `shutdown` in a fork from waiting for the lost thread."""
        for server in self._servers.values():
            server._BaseServer__is_shut_down.set()


def port(kind: int, address: Any) -> object:
    return kind, address[1] if isinstance(address, tuple) else address


def stack(frame: FrameType | None) -> Iterator[FrameType]:
    while frame:
        yield frame
        frame = frame.f_back
