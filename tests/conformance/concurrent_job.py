"""The Python job of concurrency.py."""

import asyncio
import logging
import os
import signal
import time
import uuid

import stint

PROCESS = uuid.uuid4().hex
client = stint.AsyncClient()
arrived: list[str] = []
everyone = asyncio.Event()
LOADED_AT_MS = time.time() * 1000


def farewell(*_: object) -> None:
    with open(os.environ["FAREWELLS"], "a") as file:
        print(PROCESS, file=file)


signal.signal(signal.SIGTERM, farewell)


def wait_for_file(path: str) -> None:
    print("waiting")
    while not os.path.exists(path):
        time.sleep(0.02)


@stint.job
async def work(mode: str, text: str) -> list[str]:
    run = stint.current_run()
    assert run
    id = run.job_id
    if mode == "meet":
        print("before", id)
        arrived.append(id)
        if len(arrived) == int(text):
            everyone.set()
        await everyone.wait()
        logging.getLogger("together").info("after %s", id)
        stint.progress(50, id)
        text = (await client.submit("work", {"mode": "echo", "text": ""})).id
    elif mode == "call":
        await client.submit_and_wait("narrow", {"mode": "echo", "text": ""})
    elif mode == "flood":
        for number in range(int(text)):
            print(f"{number:0100}")
    elif mode == "leak":
        text = os.environ["SECRET"]
        print(text[:5], end="", flush=True)
        await asyncio.sleep(0.01)
        print(text[5:])
    elif mode == "block":
        print("waiting")
        await asyncio.Event().wait()
    elif mode == "gate":
        await asyncio.get_running_loop().run_in_executor(None, wait_for_file, text)
    elif mode == "time":
        text = f"{LOADED_AT_MS} {time.time() * 1000}"
    elif mode == "fail":
        raise RuntimeError("out of paper")
    elif mode == "exit":
        os._exit(3)
    return [id, PROCESS, text]
