"""Checks that calls which share requests end as they would alone, against a model of a cluster.

    sharing.py NAME=COMMAND... [--seed N] [--rounds N]

The model has one job for each idempotency key, and batches that succeed or fail as a whole. It loses answers, delivers
requests twice, answers after a copy is due, and breaks streams. The action `bad` is refused, a job of `slow` runs until
the test releases it, and any other job returns its parameter `text` at once.
"""

import argparse
import queue
import random
import shlex
import threading
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from typing import Any, NoReturn

import grpc
from cluster import TIMEOUT, equal
from drivers import running_driver
from google.rpc import error_details_pb2, status_pb2
from harness import wait_until
from proxy import OVERDUE_SECONDS

from stint import v0

CALLS = 80
HEARTBEAT_SECONDS = 0.2
# The waits that get their own requests before further ones share.
ALONE = 4
MISSING = "00000000-0000-4000-8000-000000000000"


class Refusal(Exception):
    """An API error: its code, and its message."""


class Model(grpc.GenericRpcHandler):
    def __init__(self, seed: int, faults: list[str]) -> None:
        self.by_key: dict[str, v0.Job] = {}
        self.by_id: dict[str, v0.Job] = {}
        # The keys or ids of each request. Copies of one request count once.
        self.requests: set[tuple[str, frozenset[str]]] = set()
        self.streams: dict[object, dict[int, str]] = {}
        self.streams_opened = 0
        self.is_open, self.has_released = threading.Event(), threading.Event()
        self.lock = threading.Lock()
        self._random, self._faults = random.Random(seed), faults

    def add(self, requests: Iterable[v0.SubmitJobRequest]) -> list[v0.SubmittedJob]:
        with self.lock:
            all_jobs, answers = dict(self.by_key), []
            for request in requests:
                text, key = request.parameters.entries["text"], request.idempotency_key
                assert key, "a submission has no key"
                if request.action == "bad":
                    raise Refusal("NO_SUCH_ACTION", text)
                new = v0.Job(id=str(uuid.uuid4()), action=request.action, result=text)
                if (job := all_jobs.setdefault(key, new)).result != text:
                    raise Refusal("CONFLICT", text)
                answers.append(v0.SubmittedJob(id=job.id, existing=job is not new))
            self.by_key, self.by_id = all_jobs, {job.id: job for job in all_jobs.values()}
            return answers

    def read(self, id: str, wait: str = "") -> v0.Job:
        if not (job := self.by_id.get(id)):
            raise Refusal("NO_SUCH_JOB", id)
        if job.action == "slow" and not self.has_released.wait(HEARTBEAT_SECONDS if wait else 0):
            return v0.Job(id=id, status="running")
        return v0.Job(id=id, status="done", result=job.result, finished_at={"seconds": 1})

    def service(self, details: grpc.HandlerCallDetails) -> Any:
        name = details.method.rpartition("/")[2]
        if name == "StreamWaits":
            return None if "old" in self._faults else grpc.stream_stream_rpc_method_handler(self._stream)

        def respond(request: bytes, context: grpc.ServicerContext) -> Iterator[bytes]:
            self.is_open.wait(TIMEOUT)
            fault = self._random.choice(self._faults)
            if fault == "down":
                context.abort(grpc.StatusCode.UNAVAILABLE, "down")
            try:
                answer = [self._answer(name, request) for _ in range(2 if fault == "duplicated" else 1)][-1]
            except Refusal as refusal:
                refuse(context, *refusal.args)
            if fault == "late":
                time.sleep(OVERDUE_SECONDS)
            if fault == "lost" and name != "Check":
                context.abort(grpc.StatusCode.UNAVAILABLE, "lost")
            yield answer

        return grpc.unary_stream_rpc_method_handler(respond)

    def _answer(self, name: str, encoded: bytes) -> bytes:
        if name == "GetJob":
            self.requests.add((name, frozenset([(get := v0.GetJobRequest.FromString(encoded)).id])))
            return self.read(get.id, get.wait).SerializeToString()
        if name == "SubmitJob":
            self.requests.add((name, frozenset([(one := v0.SubmitJobRequest.FromString(encoded)).idempotency_key])))
            return self.read(self.add([one])[0].id, one.wait).SerializeToString()
        if name == "SubmitJobs":
            jobs = v0.SubmitJobsRequest.FromString(encoded).jobs
            assert not any(job.wait for job in jobs), "a job in a batch cannot wait"
            self.requests.add((name, frozenset(job.idempotency_key for job in jobs)))
            return v0.SubmitJobsResponse(jobs=self.add(jobs)).SerializeToString()
        return b""

    def _stream(self, requests: Iterator[bytes], context: grpc.ServicerContext) -> Iterator[bytes]:
        arrived, pending, is_closed = queue.SimpleQueue[bytes | None](), dict[int, str](), False

        def receive() -> None:
            with suppress(grpc.RpcError):
                for request in requests:
                    arrived.put(request)
            arrived.put(None)

        self.is_open.wait(TIMEOUT)
        if "down" in self._faults:
            context.abort(grpc.StatusCode.UNAVAILABLE, "down")
        threading.Thread(target=receive, daemon=True).start()
        self.streams[context] = pending
        self.streams_opened += 1
        try:
            while context.is_active() and (pending or not is_closed):
                with suppress(queue.Empty):
                    for request in [arrived.get(timeout=HEARTBEAT_SECONDS), *drain(arrived)]:
                        is_closed = request is None
                        self._change(pending, v0.StreamWaitsRequest.FromString(request or b""))
                jobs = {number: self.read(id) if id in self.by_id else None for number, id in pending.items()}
                ended = [v0.EndedWait(number=n, job=job) for n, job in jobs.items() if not job or job.status == "done"]
                for each in ended:
                    del pending[each.number]
                fault = self._random.choice(self._faults)
                yield v0.StreamWaitsResponse(waits=ended[::2] if fault == "lost" else ended).SerializeToString()
                if fault == "lost":
                    context.abort(grpc.StatusCode.UNAVAILABLE, "lost")
        finally:
            del self.streams[context]

    def _change(self, pending: dict[int, str], request: v0.StreamWaitsRequest) -> None:
        self.requests.add(("StreamWaits", frozenset(wait.id for wait in request.add)))
        pending.update((wait.number, wait.id) for wait in request.add)
        for number in request.remove:
            pending.pop(number, None)

    def awaited(self) -> set[str]:
        return set().union(*[set(waits.copy().values()) for waits in list(self.streams.values())])


def drain(items: "queue.SimpleQueue[bytes | None]") -> list[bytes | None]:
    return [items.get() for _ in range(items.qsize())]


def refuse(context: grpc.ServicerContext, code: str, message: str) -> NoReturn:
    status = status_pb2.Status(code=grpc.StatusCode.INVALID_ARGUMENT.value[0], message=message)
    status.details.add().Pack(error_details_pb2.ErrorInfo(reason=code, domain="stint"))
    context.set_trailing_metadata((("grpc-status-details-bin", status.SerializeToString()),))
    context.abort(grpc.StatusCode.INVALID_ARGUMENT, message)
    raise AssertionError("abort has returned")


@dataclass
class Call:
    kind: str
    subject: str
    key: str = ""
    text: str = ""
    start_ms: int = 0
    cancel_ms: int = 0

    def __str__(self) -> str:
        return ",".join(map(str, vars(self).values()))


@dataclass
class Subject:
    command: list[str]
    word: str
    seed: int

    @contextmanager
    def run(self, model: Model, calls: list[Call], timeout: int = TIMEOUT) -> Iterator[Iterator[tuple[Call, str]]]:
        """Starts all calls before the model answers any, and yields their outcomes as they come."""
        server = grpc.server(ThreadPoolExecutor(4 * CALLS), [model])
        addresses = ",".join(f"http://127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}" for _ in range(2))
        server.start()
        try:
            with running_driver(self.command, timeout, STINT_ADDRESS=addresses, STINT_CA="", STINT_TOKEN="") as driver:
                items = driver.start(self.word, *map(str, calls))
                equal(next(items), "started")
                model.is_open.set()
                yield ((calls[int(index)], outcome) for index, _, outcome in (it.partition(" ") for it in items))
        finally:
            model.has_released.set()
            server.stop(None)


def slow_jobs(model: Model, count: int) -> list[str]:
    texts = [f"earlier{number}" for number in range(count)]
    requests = (
        v0.SubmitJobRequest(action="slow", parameters={"entries": {"text": it}}, idempotency_key=it) for it in texts
    )
    return [job.id for job in model.add(requests)]


def allowed(model: Model, call: Call) -> list[str]:
    """Returns the outcomes that the call could have had alone."""
    own = [job for job in model.by_id.values() if job.result == call.text]
    if call.cancel_ms:
        keys = [key for key, job in model.by_key.items() if job in own]
        return ["canceled", *(f"unknown {key}" for key in keys or [call.key])]
    if call.kind == "wait":
        job = model.by_id.get(call.subject)
        return [f"done {job.result}" if job else f"NO_SUCH_JOB {call.subject}"]
    if call.subject == "bad" or call.key.startswith("earlier"):
        equal(own, [])
        return [f"{'NO_SUCH_ACTION' if call.subject == 'bad' else 'CONFLICT'} {call.text}"]
    equal(len(own), 1)
    return [f"{own[0].id} new" if call.kind == "enqueue" else f"done {call.text}"]


def concurrent_calls_share_requests(subject: Subject) -> None:
    for kind in ("enqueue", "call", "wait"):
        model = Model(subject.seed, ["none"])
        subjects = slow_jobs(model, CALLS) if kind == "wait" else ["quick"] * CALLS
        model.has_released.set()
        calls = [Call(kind, each, text=f"t{number}") for number, each in enumerate(subjects)]
        with subject.run(model, calls) as outcomes:
            for call, outcome in outcomes:
                equal([outcome], allowed(model, call))
        counts = Counter(name for name, _ in model.requests if name != "StreamWaits")
        counts["StreamWaits"] = model.streams_opened
        assert max(counts.values()) < CALLS * 3 / 4, (kind, counts)


def each_call_has_its_own_outcome(subject: Subject) -> None:
    model, pick = Model(subject.seed, ["none"] * 5 + ["lost", "duplicated"] * 2 + ["late"]), random.Random(subject.seed)
    earlier, calls = slow_jobs(model, 8), list[Call]()
    for number in range(CALLS):
        kind, key, text = pick.choice(["enqueue", "call"]), pick.choice(["", f"k{number}"]), f"t{number}"
        # Bad calls come late, so that some batches have none.
        start_ms, late_ms = pick.choice([0, pick.randrange(300)]), pick.randrange(150, 300)
        choices = {
            6: Call(kind, "quick", key, text, start_ms),
            3: Call(kind, "slow", key, text, start_ms),
            2: Call("wait", pick.choice([*earlier, MISSING]), start_ms=start_ms),
            1.5: Call("call", "slow", f"k{number}", text, start_ms, cancel_ms=pick.randrange(1, 300)),
            1: pick.choice([Call(kind, "bad", key, text, late_ms), Call(kind, "quick", "earlier0", text, late_ms)]),
        }
        calls += pick.choices(list(choices.values()), list(choices))
        if calls[-1].key and calls[-1].subject == "quick" and pick.random() < 0.2:
            calls.append(Call(**vars(calls[-1])))
    is_held = [
        not it.cancel_ms and (it.subject in earlier or (it.kind, it.subject) == ("call", "slow")) for it in calls
    ]
    with subject.run(model, calls) as outcomes:
        # No call waits for the job of another.
        seen = [next(outcomes) for _ in range(is_held.count(False))]
        canceled = {call.text for call in calls if call.cancel_ms}
        ids = {job.id for job in model.by_id.values() if job.result in canceled}
        wait_until("the end of the canceled waits", lambda: not ids & model.awaited())
        model.has_released.set()
        seen += outcomes
    equal(len(seen), len(calls))
    for call, outcome in seen:
        assert outcome in allowed(model, call), (call, outcome)


def each_call_times_out_with_its_own_key(subject: Subject) -> None:
    model = Model(subject.seed, ["lost"])
    calls = [Call("enqueue", "quick", f"k{number}", f"t{number}", 10 * number) for number in range(20)]
    with subject.run(model, calls, timeout=1) as outcomes:
        for call, outcome in list(outcomes):
            assert outcome == f"unknown {call.key}" or (outcome == "unreachable" and call.key not in model.by_key), (
                outcome
            )


def staggered_waits_use_one_stream(subject: Subject) -> None:
    model = Model(subject.seed, ["none"])
    calls = [Call("wait", id, start_ms=number) for number, id in enumerate(slow_jobs(model, 1000))]
    with subject.run(model, calls) as outcomes:
        wait_until("all waits", lambda: len(model.awaited()) >= len(calls) - ALONE and len(model.streams) == 1)
        model.has_released.set()
        for call, outcome in outcomes:
            equal([outcome], allowed(model, call))
        wait_until("the idle client to close its stream", lambda: not model.streams)
    # A stall of this machine looks like a silent replica, and moves the stream.
    assert model.streams_opened <= 3, model.streams_opened


def waits_work_without_the_stream(subject: Subject) -> None:
    model = Model(subject.seed, ["old"])
    calls = [Call("wait", id) for id in slow_jobs(model, 20)]
    with subject.run(model, calls) as outcomes:
        wait_until("a request for each wait", lambda: len(model.requests) == len(calls))
        model.has_released.set()
        for call, outcome in outcomes:
            equal([outcome], allowed(model, call))


def each_wait_has_its_own_timeout(subject: Subject) -> None:
    faults = ["down"]
    model = Model(subject.seed, faults)
    *early, late = slow_jobs(model, 20)
    # The last one joins the stream shortly before the others give up, which is after 1 to 2 s.
    calls = [*(Call("wait", id) for id in early), Call("wait", late, start_ms=900)]
    with subject.run(model, calls, timeout=2) as outcomes:
        seen = [next(outcomes)]
        faults[0] = "none"
        model.has_released.set()
        seen += outcomes
    equal(seen[0][1], "unreachable")
    equal([outcome for call, outcome in seen if call.subject == late], allowed(model, calls[-1]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("drivers", nargs="+")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=1)
    options = parser.parse_args()
    once: list[Callable[[Subject], None]] = [concurrent_calls_share_requests, each_call_times_out_with_its_own_key]
    once += [staggered_waits_use_one_stream, waits_work_without_the_stream, each_wait_has_its_own_timeout]
    plans = [(check, options.seed) for check in once]
    plans += [(each_call_has_its_own_outcome, options.seed + number) for number in range(options.rounds)]
    for name, _, command in (each.partition("=") for each in options.drivers):
        for word in ["at-once", "at-once-async"] if name == "python" else ["at-once"]:
            for check, seed in plans:
                try:
                    check(Subject(shlex.split(command), word, seed))
                except Exception as error:
                    raise AssertionError(f"{check.__name__} failed for {name}, {word}, with --seed {seed}") from error
    print("sharing passed")


main()
