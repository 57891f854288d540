"""Drives the Python client for the conformance suite. `suite.py` describes the protocol."""

import asyncio
import sys
from collections.abc import Iterable
from datetime import datetime
from itertools import chain, takewhile

import sharing_driver

import stint
from stint import Client, errors, rpc, v0


@stint.job(name="work")
def work() -> None:
    """Gives the driver handles for the jobs of `work.py`."""


def run(client: Client, words: list[str]) -> Iterable[str]:
    match words:
        case ["submit", action, key, *pairs]:
            parameters = dict(pair.split("=") for pair in pairs)
            return [client.submit(action, parameters, idempotency_key=key.removeprefix("-")).id]
        case ["debounce", action, key, delay]:
            return [client.submit(action, unique_key=key, unique_until="started", delay=delay).id]
        case ["batch", action, count]:
            return client.submit_all(action, [{}] * int(count))
        case ["get", id]:
            return [client.job(id).status]
        case ["list", action]:
            return (job.id for job in client.jobs(action=action))
        case ["wait", id]:
            job = client.wait(id)
            return [f"{job.status} {job.result}"]
        case ["call", action, text]:
            job = client.submit_and_wait(action, {"text": text})
            return [f"{job.status} {job.result}"]
        case ["call-unique", action, key]:
            return [str(client.submit_and_wait(action, unique_key=key).existing).lower()]
        case ["wait-all", *ids]:
            return (f"{id} {job.status}" for id, job in client.wait_all(ids))
        case ["logs", id]:
            return (line.data for line in client.logs(id, follow=True))
        case ["watch", action]:
            events = client.watch(actions=action)
            earlier = takewhile(lambda each: each.kind != "job_ended", events)
            return chain([next(events).kind], (each.name for each in earlier if each.kind == "job_submitted"))
        case ["cancel", id]:
            client.cancel(id)
            return []
        case ["delete", id]:
            client.delete(id)
            return []
        case ["dismiss", id]:
            client.dismiss(id)
            return []
        case ["retry" | "again" as command, id]:
            return [client.retry(id, again=command == "again").id]
        case ["run-cron", action]:
            return [client.run_cron(action).id]
        case ["at-once", *calls]:
            return sharing_driver.in_threads(client, calls)
        case ["at-once-async", *calls]:
            asyncio.run(sharing_driver.in_tasks(int(sys.argv[1]), calls))
            return []
        case ["raw", service, name, *key]:
            method = getattr(getattr(rpc, service), name)
            client.call(method, method.request(idempotency_key=key[0]) if key else method.request())
            return []
    return run_on_work(client, words)


def run_on_work(client: Client, words: list[str]) -> Iterable[str]:
    handle = work.options(client).handle(words[1])
    match words:
        case ["ids", id]:
            found = client.job(id)
            return [found.id, found.latest_id]
        case ["tries", id]:
            tries = client.call(rpc.Jobs.ListJobAttempts, v0.ListJobAttemptsRequest(id=id)).tries
            return [each.status for each in tries]
        case ["result", id]:
            return [client.result(id).decode()]
        case ["after", id, action]:
            return [client.submit(action, after=[id]).id]
        case ["correct", id, name, value]:
            client.retry(id, parameters={name: value})
        case ["retry-at", id, time]:
            client.retry(id, scheduled_at=datetime.fromisoformat(time))
        case ["update", id, time]:
            request = v0.RetryJobRequest(id=id, update=True)
            request.scheduled_at.FromJsonString(time)
            client.call(rpc.Jobs.RetryJob, request)
        case ["handle-status", _]:
            return [handle.status()]
        case ["handle-progress", _]:
            return [report.message] if (report := handle.progress()) else []
        case ["handle-cancel", _]:
            handle.cancel()
        case ["handle-update", _, time]:
            handle.update(scheduled_at=datetime.fromisoformat(time))
        case _:
            raise ValueError(f"unknown command {words}")
    return []


with Client(timeout=int(sys.argv[1])) as client:
    for line in sys.stdin:
        try:
            for item in run(client, line.split()):
                print("-", item, flush=True)
            print("ok", flush=True)
        except errors.Refused as error:
            print("error", error.code, error, flush=True)
        except errors.Unreachable as error:
            print("error unreachable", error, flush=True)
        except errors.OutcomeUnknown as error:
            print("error unknown", error, flush=True)
        except errors.JobFailed as error:
            print("error failed", str(error).partition("\n")[0], flush=True)
