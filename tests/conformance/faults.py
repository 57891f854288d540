"""Every client passes every fault of the leader: busy and after being idle, directly and behind nginx.

    faults.py STINT NAME=COMMAND...

Run it in a network namespace of its own, because it adds packet filters. A fault lasts until all clients have finished,
so one that waits for the replica fails. `drivers.py` describes the commands.
"""

import faulthandler
import os
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from itertools import pairwise
from threading import Barrier, BrokenBarrierError, Event, Thread

from cluster import IDS, TIMEOUT, Cluster, equal, running_cluster
from drivers import running_driver
from harness import Daemon, wait_until

from stint import Client, rpc, v0

VICTIM, SURVIVOR = IDS[:2]
# Less than the timeout of one attempt, so that only a second replica can answer in time.
CALL_SECONDS = 7
# Long enough for a client to distrust its connection.
IDLE_SECONDS = 5
ACTIONS = f"""
set = "faults"
[actions.counter]
shell = 'n=0; until [ -e "$STINT_PARAM_GATE" ]; do n=$((n + 1)); echo $n; sleep 0.05; done'
where = 'name == {SURVIVOR}'
"""
NGINX = """
daemon off; master_process off; pid {work}/nginx.pid; error_log stderr; events {{}}
http {{
  access_log off; client_body_temp_path {work}; proxy_temp_path {work}; fastcgi_temp_path {work};
  uwsgi_temp_path {work}; scgi_temp_path {work};
  upstream stint {{ {servers} }}
  server {{ listen 127.0.0.1:7399 http2; location / {{ grpc_pass grpcs://stint; grpc_connect_timeout 500ms; }} }}
}}
"""
Fault = Callable[[Cluster], AbstractContextManager[None]]
Waits = dict[str, float]


@contextmanager
def frozen(cluster: Cluster) -> Iterator[None]:
    os.kill(cluster.replicas[VICTIM].pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(cluster.replicas[VICTIM].pid, signal.SIGCONT)


@contextmanager
def dropping(*rule: str) -> Iterator[None]:
    subprocess.run(["iptables", "-A", "INPUT", "-p", "tcp", *rule, "-j", "DROP"], check=True)
    try:
        yield
    finally:
        subprocess.run(["iptables", "-F"], check=True)


@contextmanager
def black_holed(cluster: Cluster) -> Iterator[None]:
    """The host has lost power."""
    with frozen(cluster), dropping("-d", cluster.addresses[VICTIM].partition(":")[0]):
        yield


def one_way(cluster: Cluster) -> AbstractContextManager[None]:
    """Requests arrive and take effect, but no response does."""
    host, _, port = cluster.addresses[VICTIM].partition(":")
    return dropping("-s", host, "--sport", port)


@contextmanager
def slow(cluster: Cluster) -> Iterator[None]:
    """The replica runs for 20 ms every two seconds."""
    ended = Event()

    def stutter() -> None:
        while not ended.wait(0.02):
            with frozen(cluster):
                ended.wait(2)

    (thread := Thread(target=stutter)).start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


@contextmanager
def restarted(cluster: Cluster) -> Iterator[None]:
    cluster.kill(VICTIM)
    cluster.replicas[VICTIM].start()
    yield


FAULTS: list[Fault] = [frozen, black_holed, one_way, slow, restarted]


def timed_items(items: Iterable[str]) -> tuple[list[str], float]:
    """Returns the items, and the longest time between two of them."""
    arrivals = [(item, time.monotonic()) for item in items]
    return [item for item, _ in arrivals], max(b - a for (_, a), (_, b) in pairwise(arrivals))


def use(command: list[str], address: str, action: str, counter: str, phases: Barrier) -> Waits:
    """Calls, watches and follows output before and during a fault. Returns the longest waits in seconds."""
    with ExitStack() as stack:
        stack.callback(lambda: phases.abort() if sys.exception() else None)
        pool = stack.enter_context(ThreadPoolExecutor())
        busy, idle, read, watch = (
            stack.enter_context(running_driver(command, seconds, STINT_ADDRESS=address))
            for seconds in (CALL_SECONDS, CALL_SECONDS, TIMEOUT, TIMEOUT)
        )
        events = watch.start("watch", action)
        equal(next(events), "bookmark")
        lines = read.start("logs", counter)
        equal(next(lines), "1")
        watched, output = pool.submit(timed_items, events), pool.submit(timed_items, lines)
        idle("get", counter)
        phases.wait()

        def calls(seconds: float) -> Iterator[str]:
            for _ in range(int(seconds * 10)):
                yield from busy("submit", action, "-")
                time.sleep(0.1)

        submitting = pool.submit(timed_items, calls(IDLE_SECONDS + 2))
        phases.wait()
        started = time.monotonic()
        idle("get", counter)
        after_idling = time.monotonic() - started
        ids, longest = submitting.result()
        busy("cancel", ids[0])
        equal(watched.result()[0], ids)
        phases.wait()
        numbers = output.result()[0]
        equal(numbers, [str(number + 2) for number in range(len(numbers))])
    return {"call": longest - 0.1, "idle": after_idling, "events": watched.result()[1], "output": output.result()[1]}


def make_victim_lead(cluster: Cluster, client: Client) -> None:
    wait_until("all replicas", lambda: cluster.replicas[VICTIM].call("/workers"))
    client.call(rpc.Cluster.TransferLeader, v0.TransferLeaderRequest(id=VICTIM))
    wait_until("the transfer", lambda: cluster.leader() == VICTIM)


def run_fault(cluster: Cluster, fault: Fault, users: dict[str, tuple[list[str], str]]) -> dict[str, Waits]:
    """Runs each user's command with its addresses."""
    gate, phases = cluster.work / os.urandom(4).hex(), Barrier(len(users) + 1)
    with cluster.client(cluster.addresses[SURVIVOR]) as client, ThreadPoolExecutor(len(users)) as pool:
        client.apply(ACTIONS + "".join(f"[actions.{name}]\nshell = 'true'\nwhere = 'absent'\n" for name in users))
        make_victim_lead(cluster, client)
        counter = client.submit("counter", {"gate": str(gate)}).id
        waits = {name: pool.submit(use, *user, name, counter, phases) for name, user in users.items()}
        with suppress(BrokenBarrierError), ExitStack() as stack:
            stack.callback(gate.touch)
            phases.wait()
            time.sleep(IDLE_SECONDS)
            with fault(cluster):
                phases.wait()
                phases.wait()
                gate.touch()
                wait(waits.values())
        if errors := [(name, error) for name, each in waits.items() if (error := each.exception())]:
            raise AssertionError(f"{fault.__name__}: {errors}")
        return {name: each.result() for name, each in waits.items()}


def commands() -> dict[str, list[str]]:
    return {name: shlex.split(command) for name, _, command in (each.partition("=") for each in sys.argv[2:])}


def main() -> None:
    faulthandler.dump_traceback_later(5 * TIMEOUT, exit=True)
    with running_cluster(sys.argv[1]) as cluster:
        servers = " ".join(f"server {address};" for address in cluster.addresses.values())
        (cluster.work / "nginx.conf").write_text(NGINX.format(work=cluster.work, servers=servers))
        routes = {"": cluster.addresses_from(VICTIM), "-nginx": "http://127.0.0.1:7399"}
        users = {name + via: (command, to) for name, command in commands().items() for via, to in routes.items()}
        for fault in FAULTS:
            with Daemon(["nginx", "-c", str(cluster.work / "nginx.conf")], cluster.work / fault.__name__).running():
                waits = run_fault(cluster, fault, users)
            longest = ", ".join(f"{name} {max(each.values()):.1f} s" for name, each in waits.items())
            print(f"{fault.__name__} passed: {longest}", flush=True)


if __name__ == "__main__":
    main()
