"""Tests that jobs in one process, and greenlets in one caller, do not affect each other."""

import json
import socket
import subprocess
import sys
import time
from pathlib import Path

from cluster import IDS, TIMEOUT, Cluster, equal
from functions import jobs_file
from untidy import is_connected, litter, stall

from stint import Client


def only_leftover_work_retires_a_process(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("untidy"))
    pinned = litter.options(where=f"name == {IDS[0]}")
    for kind in ["thread", "daemon", "future", "task", "timer"]:
        handle = pinned.submit(kind)
        equal(handle.result(), handle.id)
        output = "".join(line.data for line in client.logs(handle.id))
        assert "is not reused" in output, (kind, output)
        equal(f"finished in {handle.id}" in output, kind in ("thread", "future"))
    first = pinned.submit("nothing")
    equal([first.result(), pinned.submit("nothing").result()], [first.id] * 2)


def waiting_yields_to_other_greenlets(cluster: Cluster, client: Client) -> None:
    program = Path(__file__).with_name("greenlets.py")
    done = subprocess.run([sys.executable, program], capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == 0 and "Traceback" not in done.stderr, done


def a_warm_job_sees_closed_connections(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("untidy"))
    pinned = is_connected.options(where=f"name == {IDS[0]}")
    with socket.create_server(("127.0.0.1", 0)) as server:
        assert pinned.submit_and_wait(port := server.getsockname()[1])
        server.accept()[0].close()
        time.sleep(0.05)  # The pause is the subject of the test.
        assert not pinned.submit_and_wait(port)


def a_stopped_job_prints_its_tasks(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("untidy"))
    handle = stall.submit()
    output = client.logs(handle.id, follow=True)
    equal(next(output).data, "waiting")
    handle.cancel()
    assert "in ask_the_bank" in "".join(line.data for line in output)


def inherited_state_is_repaired_or_named(cluster: Cluster, client: Client) -> None:
    client.apply(jobs_file("forked"))
    numbers, outputs = set(), []
    for _ in range(2):
        id = client.submit("inherit", where=f"name == {IDS[0]}").id
        number, text = json.loads(client.result(id))
        equal(text, '"""A')
        numbers.add(number)
        outputs.append([line.data for line in client.logs(id)])
    equal((len(numbers), outputs[1]), (2, ["declined"] * 2))
    (warning,) = (line for line in outputs[0] if line.startswith("preload:"))
    assert "forked.GENERATOR" in warning, warning


TESTS = [
    only_leftover_work_retires_a_process,
    waiting_yields_to_other_greenlets,
    a_warm_job_sees_closed_connections,
    a_stopped_job_prints_its_tasks,
    inherited_state_is_repaired_or_named,
]
