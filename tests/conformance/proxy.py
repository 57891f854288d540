"""A gRPC proxy with faults that a killed replica has only by chance."""

import os
import socket
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from threading import Thread
from typing import Any, Literal

import grpc
from cluster import TIMEOUT
from google.rpc import error_details_pb2, status_pb2

WRITES = {"SubmitJob", "SubmitJobs", "CancelJob", "RunCron"}
STREAMS = {"GetJobLogs", "WaitJobs"}
# The encoded response of gRPC's health service.
NOT_SERVING = b"\x08\x02"
# Longer than a client waits before it sends a copy.
OVERDUE_SECONDS = 0.4


class Proxy(grpc.GenericRpcHandler):
    """Forwards calls to one replica.

    A `lossy` proxy drops the response to the first write of each kind, and breaks each stream after its first message.
    A `leaderless` one slowly answers that a write had no effect, and stops. An `unready` one says so in health
    checks. A `plain` one only counts the calls.
    """

    def __init__(self, replica: str, kind: Literal["lossy", "leaderless", "unready", "plain"]) -> None:
        self.calls: Counter[str] = Counter()
        self._kind = kind
        self._channel = grpc.secure_channel(
            replica,
            grpc.ssl_channel_credentials(Path(os.environ["STINT_CA"]).read_bytes()),
            [("grpc.enable_http_proxy", 0)],
        )
        self._server = grpc.server(ThreadPoolExecutor(4), [self])
        self.address = f"http://127.0.0.1:{self._server.add_insecure_port('127.0.0.1:0')}"
        self._server.start()

    def close(self) -> None:
        self._server.stop(None).wait()
        self._channel.close()

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        name = details.method.rpartition("/")[2]
        self.calls[name] += 1
        is_lost = self._kind == "lossy" and name in WRITES and self.calls[name] == 1

        def forward(request: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
            if self._kind == "unready" and name == "Check":
                yield NOT_SERVING
                return
            if self._kind == "leaderless" and name in WRITES:
                # A later attempt could be cut short by the timeout, and so really have an unknown outcome.
                self._server.stop(TIMEOUT)
                time.sleep(OVERDUE_SECONDS)
                status = status_pb2.Status(code=grpc.StatusCode.UNAVAILABLE.value[0], message="no leader")
                status.details.add().Pack(error_details_pb2.ErrorInfo(reason="NO_LEADER", domain="stint"))
                context.set_trailing_metadata((("grpc-status-details-bin", status.SerializeToString()),))
                context.abort(grpc.StatusCode.UNAVAILABLE, status.message)
            metadata = tuple(pair for pair in context.invocation_metadata() if pair[0] == "authorization")
            method: Any = self._channel.unary_stream(details.method)
            responses = method(request, metadata=metadata)
            try:
                for response in responses:
                    if not is_lost:
                        yield response
                    if is_lost or (self._kind == "lossy" and name in STREAMS):
                        responses.cancel()
                        context.abort(grpc.StatusCode.UNAVAILABLE, "lost")
            except grpc.RpcError as error:
                trailers: Any = error.trailing_metadata()
                context.set_trailing_metadata(trailers)
                context.abort(error.code(), error.details() or "")

        return grpc.unary_stream_rpc_method_handler(forward)


@contextmanager
def endless_handshakes() -> Iterator[str]:
    """Yields the address of a TLS server that sends only the start of its first record."""

    def serve() -> None:
        with suppress(OSError), ExitStack() as connections:
            while True:
                connection = connections.enter_context(listener.accept()[0])
                with suppress(OSError):
                    connection.sendall(b"\x16\x03\x03\x10\x00")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        (thread := Thread(target=serve)).start()
        try:
            yield f"https://127.0.0.1:{listener.getsockname()[1]}"
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()
