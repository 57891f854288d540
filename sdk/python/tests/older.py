"""A proxy that makes the cluster look like a release that cannot wait for jobs."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import grpc

from stint import Client, errors, rpc, v0


@contextmanager
def older(client: Client) -> Iterator[str]:
    """Yields the proxy's address. It only has `GetJob` and `SubmitJob`, ignores `wait`, and omits `finished_at`."""

    def get_job(request: v0.GetJobRequest, context: grpc.ServicerContext) -> bytes:
        try:
            job = client.job(request.id)
        except errors.NotFound as error:
            context.abort(grpc.StatusCode.NOT_FOUND, error.message)
        job.ClearField("finished_at")
        return job.SerializeToString()

    def submit_job(request: v0.SubmitJobRequest, context: grpc.ServicerContext) -> bytes:
        request.ClearField("wait")
        return client.call(rpc.Jobs.SubmitJob, request).SerializeToString()

    methods: Any = {
        "GetJob": grpc.unary_unary_rpc_method_handler(get_job, v0.GetJobRequest.FromString),
        "SubmitJob": grpc.unary_unary_rpc_method_handler(submit_job, v0.SubmitJobRequest.FromString),
    }
    server = grpc.server(ThreadPoolExecutor(4), [grpc.method_handlers_generic_handler("stint.v0.Jobs", methods)])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"http://127.0.0.1:{port}"
    finally:
        server.stop(None).wait()
