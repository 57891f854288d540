"""Checks that each client repeats exactly the calls that the proto declares safe, and sends a copy of even fewer.

    repeats.py NAME=COMMAND...

A server delays the first response to each write for longer than a client waits before it hedges, and then loses it. It
loses that of each read at once. A replica cannot be made to do so for every method.
"""

import shlex
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from cluster import equal
from drivers import Failed, running_driver
from google.protobuf.descriptor_pb2 import MethodOptions

from stint import v0

DELAY = 0.4
DRIVERS_PER_CLIENT = 3
# A key does not make its counts right. This does not come from the proto, so that a change there is noticed.
NEVER_REPEATED = {"BulkJobs"}
# Version 0.4.0 ignores this key, so no client generates one.
NEEDS_OWN_KEY = {"RunCron"}


class Server(grpc.GenericRpcHandler):
    def __init__(self) -> None:
        self.calls: Counter[str] = Counter()
        self.early_copies: Counter[str] = Counter()
        self.delayed = ""
        self.server = grpc.server(ThreadPoolExecutor(4), [self])
        self.address = f"http://127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        name = details.method.rpartition("/")[2]

        def respond(_request: bytes, context: grpc.ServicerContext) -> bytes:
            self.calls[name] += 1
            if self.calls[name] == 1 and details.method.startswith("/stint."):
                time.sleep(DELAY if name == self.delayed else 0)
                self.early_copies[name] = self.calls[name] - 1
                context.abort(grpc.StatusCode.UNAVAILABLE, "lost")
            return b""

        return grpc.unary_unary_rpc_method_handler(respond)


def is_read(method: Any) -> bool:
    return bool(method.GetOptions().idempotency_level == MethodOptions.NO_SIDE_EFFECTS)


def check(client: str, command: list[str], methods: list[Any], *key: str) -> None:
    server = Server()
    with running_driver(command, STINT_ADDRESS=server.address, STINT_CA="", STINT_TOKEN="") as run:
        for method in methods:
            name, is_idempotent = method.name, method.GetOptions().idempotency_level == MethodOptions.IDEMPOTENT
            is_keyed = "idempotency_key" in method.input_type.fields_by_name and name not in NEVER_REPEATED
            is_keyed = is_keyed and (bool(key) or name not in NEEDS_OWN_KEY)
            server.delayed, outcome = "" if is_read(method) else name, "ok"
            try:
                run("raw", method.containing_service.name, name, *key)
            except Failed as error:
                outcome = str(error).split()[0]
            expected = ("ok", 2) if is_read(method) or is_keyed or is_idempotent else ("unknown", 1)
            equal((client, name, outcome, min(server.calls[name], 2)), (client, name, *expected))
            assert is_read(method) or is_keyed or not server.early_copies[name], f"{client} has hedged {name}"
    server.server.stop(None)


def main() -> None:
    files = {file for value in vars(v0).values() if (file := getattr(getattr(value, "DESCRIPTOR", None), "file", None))}
    services = [service for file in files if file.package == "stint.v0" for service in file.services_by_name.values()]
    methods = [method for service in services for method in service.methods if not method.server_streaming]
    assert {"BulkJobs", "GetJob", "SetSecret"} <= {method.name for method in methods}
    with ThreadPoolExecutor(DRIVERS_PER_CLIENT * len(sys.argv)) as pool:
        checks = []
        for name, _, command in (each.partition("=") for each in sys.argv[1:]):
            # The Rust client has no generic call, and sends all reads through one function.
            own = [method for method in methods if name != "rust" or not is_read(method) or method.name == "GetJob"]
            parts = (own[start::DRIVERS_PER_CLIENT] for start in range(DRIVERS_PER_CLIENT))
            checks += [pool.submit(check, name, shlex.split(command), part) for part in parts]
            if name != "rust":
                keyed = [method for method in methods if method.name in NEVER_REPEATED | NEEDS_OWN_KEY]
                checks.append(pool.submit(check, name, shlex.split(command), keyed, "own-key"))
        for each in checks:
            each.result()
    print(f"repeats passed: {len(methods)} methods")


main()
