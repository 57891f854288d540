"""The program of all the company's actions: `job.py BEHAVIOR`, in the company's directory.

It implements the protocols of warm and shared processes itself, because importing the Python package would cost more
CPU time than the jobs of the small test.
"""

import json
import os
import sys
import time
from collections.abc import Callable

Variables = dict[str, str]
LEDGER = os.open("ledger", os.O_WRONLY | os.O_APPEND)
HOST = os.open("host", os.O_RDONLY)


def main() -> None:
    if "STINT_DESCRIBE" in os.environ:
        os.write(0, description().encode())
        return
    known = (work, flaky, doomed, querying, snoozing, long, held, released, parent, waiting, tick, step, alarm, visit)
    behaviors = {it.__name__: it for it in (*known, echo, event)}
    if "STINT_CONCURRENCY" in os.environ:
        serve_shared(behaviors[sys.argv[1]])
        return
    job = dict(os.environ)
    while True:
        code = behaviors[sys.argv[1]](job)
        sys.stdout.flush()
        os.write(0, b"%d\n" % code)
        if not (line := sys.stdin.readline()):
            return
        job.update(json.loads(line))


def serve_shared(behavior: Callable[[Variables], int]) -> None:
    """Runs each job in a thread, and ignores aborts."""
    from threading import Thread

    def run(job: Variables) -> None:
        if "STINT_TOKEN" in job:
            os.write(0, f"token {job['STINT_LEASE']}\n".encode())
        code = behavior(job)
        send(f"end {job['STINT_LEASE']} {code}", job.get("result", ""))

    environment = dict(os.environ)
    os.write(0, b"ready\n")
    for message in map(json.loads, sys.stdin):
        if "abort" in message:
            os.write(0, f"stopping {message['abort']}\n".encode())
        else:
            Thread(target=run, args=[environment | message]).start()


def send(header: str, text: str) -> None:
    os.write(0, f"{header} {len(text.encode())}\n{text}".encode())


def say(job: Variables, line: str) -> None:
    if "STINT_CONCURRENCY" in job:
        send(f"out {job['STINT_LEASE']}", f"{line}\n")
    else:
        print(line, flush=True)


def work(job: Variables) -> int:
    return finish(job, job["STINT_PARAM_PIECE"])


def event(job: Variables) -> int:
    return finish(job, job["STINT_PARAM_PAYLOAD"])


def flaky(job: Variables) -> int:
    return work(job) if job["STINT_ATTEMPT"] == "3" else fail(job, "the bank is busy")


def doomed(job: Variables) -> int:
    return fail(job, "the account is closed")


def querying(job: Variables) -> int:
    if not os.path.exists("database-is-down"):
        return work(job)
    print(f"{job['STINT_PARAM_PIECE']}: connection refused", file=sys.stderr, flush=True)
    return 1


def snoozing(job: Variables) -> int:
    is_ready = now() >= float(job["STINT_PARAM_READY"])
    return work(job) if is_ready else fail(job, f"::stint-snooze {sys.argv[2]}")


def long(job: Variables) -> int:
    """Prints a line whenever the clock has jumped, until the job is ready or the company closes."""
    record("started", job["STINT_PARAM_PIECE"], job["STINT_JOB_ID"])
    printed_offset = None
    while now() < float(job["STINT_PARAM_READY"]) and not os.path.exists("closed"):
        if printed_offset != offset():
            printed_offset = offset()
            say(job, "still working")
            record("printed", job["STINT_PARAM_PIECE"], job["STINT_JOB_ID"])
        time.sleep(0.2)
    return work(job)


def held(job: Variables) -> int:
    record("started", job["STINT_PARAM_PIECE"], job["STINT_JOB_ID"])
    while os.path.exists("hold"):
        time.sleep(0.1)
    return work(job)


def released(job: Variables) -> int:
    given = (name for name, value in job.items() if name.startswith("STINT_PARAM_") and value is not None)
    fits = all(name.removeprefix("STINT_PARAM_").lower() in description() for name in given)
    return work(job) if fits else fail(job, "this release lacks a parameter")


def parent(job: Variables) -> int:
    from http.client import HTTPConnection

    replica = HTTPConnection(job["STINT_ADDRESS"].split(",")[0].removeprefix("http://"))
    for piece in job["STINT_PARAM_PIECES"].split():
        child = {"action": piece.partition("/")[0], "parameters": {"piece": piece}}
        replica.request("POST", "/api/v0/jobs", json.dumps(child), {"Authorization": f"Bearer {job['STINT_TOKEN']}"})
        if "id" not in json.load(replica.getresponse()):
            return 1
    return 0


def waiting(job: Variables) -> int:
    """Submits a follow-up of its own action if it has one, and waits for it."""
    from http.client import HTTPConnection

    if piece := job.get("STINT_PARAM_NEXT"):
        replica = HTTPConnection(job["STINT_ADDRESS"].split(",")[0].removeprefix("http://"))
        headers = {"Authorization": f"Bearer {job['STINT_TOKEN']}"}
        follow_up = {"action": job["STINT_ACTION"], "parameters": {"piece": piece}}
        replica.request("POST", "/api/v0/jobs", json.dumps(follow_up), headers)
        while "finishedAt" not in (answer := json.load(replica.getresponse())):
            replica.request("GET", f"/api/v0/jobs/{answer['id']}?wait=30s", headers=headers)
    return work(job)


def visit(job: Variables) -> int:
    """Records the writers of its marker and of the given files that it can read. Leaves a marker and a result."""
    piece, marker = job["STINT_PARAM_PIECE"], os.path.expanduser("~/marker")
    for path in (marker, *job["STINT_PARAM_FILES"].split()):
        if os.path.exists(path):
            try:
                with open(path) as file:
                    record("saw", piece, file.readline().strip())
            except PermissionError:
                pass
    for path in (marker, job["STINT_RESULT"]):
        with open(path, "w") as file:
            file.write(f"{piece}\n" * 10_000)
    record("left", piece, marker)
    return work(job)


def echo(job: Variables) -> int:
    """Returns a large payload as its result. A job without one has nothing to do."""
    if not (path := job.get("STINT_VARIABLES_FILE")):
        return 0
    with open(path, encoding="utf-8") as file, open(job["STINT_RESULT"], "wb") as result:
        variables = json.load(file)
        result.write(variables["STINT_PARAM_PAYLOAD"].encode())
    return work(job | variables)


def description() -> str:
    with open("description") as file:
        return file.read()


def tick(job: Variables) -> int:
    return finish(job, f"{job.get('WORK', job['STINT_ACTION'])}/{job['STINT_SCHEDULED_AT'][:16]}")


def step(job: Variables) -> int:
    return finish(job, f"{job['STINT_PARAM_PIECE']}/{job['STINT_STEP']}{job.get('STINT_ITEM_INDEX') or ''}")


def alarm(job: Variables) -> int:
    event = job["STINT_PARAM_EVENT"]
    record("alarm", event, job["STINT_PARAM_ACTION" if event == "missing" else "STINT_PARAM_JOB"])
    return 0


def finish(job: Variables, piece: str) -> int:
    say(job, f"finished {piece}")
    record("done", piece, job["STINT_JOB_ID"])
    return 0


def fail(job: Variables, reason: str) -> int:
    say(job, "not finished")
    record("printed", job["STINT_PARAM_PIECE"], job["STINT_JOB_ID"])
    if "STINT_CONCURRENCY" in job:
        job["result"] = reason
    else:
        with open(job["STINT_RESULT"], "w") as result:
            result.write(reason)
    return 1


def record(kind: str, name: str, subject: str) -> None:
    os.write(LEDGER, f"{kind} {name} {subject} {now():.3f}\n".encode())


def now() -> float:
    return time.time() + offset()


def offset() -> int:
    return int.from_bytes(os.pread(HOST, 8, 0), sys.byteorder, signed=True)


if __name__ == "__main__":
    main()
