"""A gRPC proxy with faults that a killed replica has only by chance."""

import os
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Literal

import grpc

WRITES = {"SubmitJob", "SubmitJobs", "CancelJob", "RunCron"}
STREAMS = {"GetJobLogs", "WaitJobs"}


class Proxy(grpc.GenericRpcHandler):
    """Forwards calls to one replica.

    A `lossy` proxy drops the response to the first write of each kind, and breaks each stream after its first message.
    A `plain` one only counts the calls.
    """

    def __init__(self, replica: str, kind: Literal["lossy", "plain"]) -> None:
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
