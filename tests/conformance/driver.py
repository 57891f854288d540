"""Drives the Python client for the conformance suite. `suite.py` describes the protocol."""

import sys
from collections.abc import Iterable
from itertools import chain, takewhile

from stint import Client, errors, rpc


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
        case ["raw", service, name, *key]:
            method = getattr(getattr(rpc, service), name)
            client.call(method, method.request(idempotency_key=key[0]) if key else method.request())
            return []
    raise ValueError(f"unknown command {words}")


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
