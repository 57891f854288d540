"""A proxy that always drops responses, which a killed replica does only by chance."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from itertools import islice
from typing import Any

import grpc

from stint import Client, rpc


@contextmanager
def lossy(client: Client) -> Iterator[str]:
    """Yields the proxy's address. It forwards calls but drops their responses, and aborts a watch after two events."""

    class Handler(grpc.GenericRpcHandler):
        def service(self, details: grpc.HandlerCallDetails) -> Any:
            if not details.method.startswith("/stint.v0."):
                return None
            service, name = details.method.removeprefix("/stint.v0.").split("/")
            method = getattr(getattr(rpc, service), name)

            def drop_response(request: Any, context: grpc.ServicerContext) -> Iterator[bytes]:
                if method is rpc.Events.Watch:
                    with closing(client.stream(method, request)) as responses:
                        yield from (response.SerializeToString() for response in islice(responses, 2))
                else:
                    client.call(method, request)
                context.abort(grpc.StatusCode.UNAVAILABLE, "lost")

            return grpc.unary_stream_rpc_method_handler(drop_response, method.request.FromString)

    server = grpc.server(ThreadPoolExecutor(4), [Handler()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        server.stop(None).wait()
