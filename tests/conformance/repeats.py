"""Calls every unary method on a real cluster, once with a lost answer and once with a duplicated one.

    repeats.py STINT NAME=COMMAND... [--all] [--seed N]

Without --all, it calls a random sample of the methods that can share a cluster.

A client must repeat exactly the calls that the proto declares safe, and send a copy of even fewer. A repeated call must
succeed, and have no second effect. A driver sends an empty request, so a proxy replaces that with one from `writes.py`,
and keeps only its idempotency key.
"""

import argparse
import math
import random
import shlex
import ssl
import urllib.request
import uuid
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from threading import Event, Lock
from typing import Any, Literal

import grpc
from cluster import equal
from drivers import Failed, running_driver
from google.protobuf.descriptor_pb2 import MethodOptions
from harness import Cluster, run
from proxy import OVERDUE_SECONDS
from writes import CHANGE_THE_CLUSTER, NEED_MANAGED_CLUSTER, REFUSED_WHEN_REPEATED, Target

from stint import Client, errors, rpc, v0

METHODS_PER_DRIVER_MAX = 40
SAMPLE_SIZE = 12
# A key does not make its counts right. This does not come from the proto, so that a change there is noticed.
NEVER_REPEATED = {"BulkJobs"}
# Version 0.4.0 ignores this key, so no client generates one.
NEEDS_OWN_KEY = {"RunCron"}
# A starved process must not cause an election, during which a lost answer would be no test's doing.
SETTINGS = ["raft.heartbeat=300ms", "raft.election_min=2s", "raft.election_max=4s", "raft.request_timeout=30s"]

Fault = Literal["lost", "duplicated"]
FAULTS: list[Fault] = ["lost", "duplicated"]


@dataclass
class Call:
    """One call of a driver, and what the cluster has made of its attempts."""

    method: Any
    target: Target
    request: Any
    is_read: bool
    attempts: int = 0
    was_hedged: bool = False
    repeated: Event = field(default_factory=Event)
    # For each delivery: its refusal or the ids of its jobs, and the target's state after it.
    outcomes: list[tuple[object, object]] = field(default_factory=list)
    lock: Lock = field(default_factory=Lock)

    def deliver(self) -> Any:
        """Returns the cluster's answer, or `None` for a refusal."""
        with self.lock:
            answer, said = None, object()
            try:
                answer = self.target.client.call(self.method, self.request)
                said = [job.id for job in getattr(answer, "jobs", [answer])] if self.method.is_keyed else []
            except errors.Refused as refusal:
                said = f"{refusal.code}: {refusal}"
            self.outcomes.append((said, self.target.state()))
            return answer


class Proxy(grpc.GenericRpcHandler):
    """Delivers each attempt to the cluster. Holds the first answer until a copy is overdue, and may then lose it."""

    def __init__(self, fault: Fault) -> None:
        self.calls: dict[str, Call] = {}
        self._fault = fault
        self.server = grpc.server(ThreadPoolExecutor(4), [self])
        self.address = f"http://127.0.0.1:{self.server.add_insecure_port('127.0.0.1:0')}"
        self.server.start()

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        def respond(request: bytes, context: grpc.ServicerContext) -> bytes:
            # Any other call is a client's probe.
            if not (call := self.calls.get(details.method.rpartition("/")[2])):
                return b""
            with call.lock:
                call.attempts += 1
                is_first = call.attempts == 1
                if call.method.is_keyed:
                    call.request.idempotency_key = call.method.request.FromString(request).idempotency_key
            if not is_first:
                call.repeated.set()
            answer = call.deliver()
            if is_first:
                call.was_hedged = call.repeated.wait(0 if call.is_read and self._fault == "lost" else OVERDUE_SECONDS)
            if is_first and self._fault == "lost":
                context.abort(grpc.StatusCode.UNAVAILABLE, "lost")
            if answer is None:
                context.abort(grpc.StatusCode.INVALID_ARGUMENT, "refused")
            # The request is always for the first page, so a client must not ask for another.
            if call.is_read and "next" in answer.DESCRIPTOR.fields_by_name:
                answer.ClearField("next")
            return bytes(answer.SerializeToString())

        return grpc.unary_unary_rpc_method_handler(respond)


class ManagedCluster(Cluster):
    """One replica that manages its certificates."""

    def initialize(self) -> None:
        (replica,) = self.replicas
        data, token_file = replica.config.with_name("data"), self.directory / "admin.token"
        files = [f"--config={replica.config}", f"--data-dir={data}", f"--admin-token-file={token_file}"]
        ports = [f"--client-port={replica.port}", f"--peer-port={replica.peer_address.rpartition(':')[2]}"]
        create = [self.program, "cluster", "create", "--replicas=1", f"--advertise={replica.host}", "--allow-loopback"]
        run([*create, *files, *ports])
        self.ca, self.advertised = data / "ca.pem", [replica.address]
        self.token = replica.token = token_file.read_text().strip()
        replica.url = f"https://{replica.address}"
        https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=self.ca))
        replica.http = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)


def is_read(method: Any) -> bool:
    return bool(method.GetOptions().idempotency_level == MethodOptions.NO_SIDE_EFFECTS)


def check(
    new_target: Callable[[], Target], user: str, command: list[str], fault: Fault, methods: list[Any], has_key: bool
) -> list[str]:
    proxy, problems = Proxy(fault), []
    with running_driver(command, STINT_ADDRESS=proxy.address, STINT_CA="", STINT_TOKEN="") as driver:
        # Reads come first, because a late probe of a write would look like one.
        for method in sorted(methods, key=lambda each: not is_read(each)):
            name, service = method.name, method.containing_service.name
            unary, target = getattr(getattr(rpc, service), name), new_target()
            request = unary.request(**(target.prepare_read if is_read(method) else target.prepare)(name))
            call = proxy.calls[name] = Call(unary, target, request, is_read(method))
            outcome = "answered"
            try:
                driver("raw", service, name, *[uuid.uuid4().hex] * has_key)
            except Failed as error:
                outcome = outcome if str(error).endswith("refused") else str(error).split()[0]
            try:
                judge(method, call, fault, outcome, has_key)
            except AssertionError as error:
                problems.append(f"{user}, {fault} answer to {name}: {error}: {[said for said, _ in call.outcomes]}")
    proxy.server.stop(None)
    return problems


def judge(method: Any, call: Call, fault: Fault, outcome: str, has_key: bool) -> None:
    name, is_idempotent = method.name, method.GetOptions().idempotency_level == MethodOptions.IDEMPOTENT
    is_keyed = "idempotency_key" in method.input_type.fields_by_name and name not in NEVER_REPEATED
    may_copy = call.is_read or (is_keyed and (has_key or name not in NEEDS_OWN_KEY))
    assert may_copy or not call.was_hedged, "the client has sent a copy"
    if may_copy or is_idempotent:
        equal(outcome, "answered")
        assert fault == "duplicated" or call.attempts > 1, "the client has not repeated it"
        # The network can also duplicate a call that the client sends only once.
        if len(call.outcomes) == 1:
            call.deliver()
    else:
        equal((outcome, call.attempts), ("unknown" if fault == "lost" else "answered", 1))
    # The client can give up while a slow cluster is still handling the delivery.
    with call.lock:
        assert call.outcomes, "the cluster has not answered"
        first, *others = call.outcomes
    for said, state in others:
        equal(state, first[1])
        assert said == first[0] or str(said).partition(":")[0] == REFUSED_WHEN_REPEATED.get(name), "another answer"
    assert not isinstance(first[0], str), "the cluster has refused the request"


def check_all(cluster: Cluster, commands: dict[str, list[str]], methods: list[Any]) -> None:
    count = math.ceil(len(methods) / METHODS_PER_DRIVER_MAX)
    parts = [(methods[start::count], False) for start in range(count)]
    parts.append(([method for method in methods if method.name in NEVER_REPEATED | NEEDS_OWN_KEY], True))
    plans = [(*driver, fault, *part) for driver in commands.items() for fault in FAULTS for part in parts if part[0]]
    client = Client(cluster.replicas[0].address, token=cluster.token, ca=cluster.ca, timeout=120)
    with client, ThreadPoolExecutor(len(plans)) as pool:
        checks = [pool.submit(check, lambda: Target(cluster, client), *plan) for plan in plans]
    problems = [problem for each in checks for problem in each.result()]
    assert not problems, "\n".join(problems)


def check_each(cluster: Cluster, commands: dict[str, list[str]], methods: list[Any], names: list[str]) -> None:
    for name in names:
        if chosen := [method for method in methods if method.name == name]:
            check_all(cluster, commands, chosen)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program")
    parser.add_argument("drivers", nargs="+")
    parser.add_argument("--all", action="store_true")
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    files = {file for value in vars(v0).values() if (file := getattr(getattr(value, "DESCRIPTOR", None), "file", None))}
    services = [service for file in files if file.package == "stint.v0" for service in file.services_by_name.values()]
    methods = [method for service in services for method in service.methods if not method.server_streaming]
    assert {"BulkJobs", "GetJob", "SetSecret"} <= {method.name for method in methods}
    apart = CHANGE_THE_CLUSTER + NEED_MANAGED_CLUSTER
    if not options.all:
        methods = [method for method in methods if method.name not in apart]
        methods = random.Random(options.seed).sample(sorted(methods, key=lambda it: it.full_name), SAMPLE_SIZE)
        print(f"repeats: seed {options.seed}", flush=True)
    commands = {name: shlex.split(command) for name, _, command in (each.partition("=") for each in options.drivers)}
    with Cluster(options.program, requires_tokens=True, settings=SETTINGS) as cluster:
        check_all(cluster, commands, [method for method in methods if method.name not in apart])
        check_each(cluster, commands, methods, CHANGE_THE_CLUSTER)
    if options.all:
        with ManagedCluster(options.program, size=1, settings=SETTINGS) as cluster:
            check_each(cluster, commands, methods, NEED_MANAGED_CLUSTER)
    print(f"repeats passed: {len(methods)} methods")


main()
