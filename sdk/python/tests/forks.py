"""Tests of what forks inherit: those of a preloaded process, and those that a job makes."""

import json
import socket
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import tomli_w
from cluster import IDS, TIMEOUT, Cluster, equal
from shop import ENVIRONMENT

from stint import Client

# The code of an import, and the reason why its process must not fork.
OBSTACLES = {
    "threading.Timer(600, connect).start()": "the thread 'Thread-1'",
    "_thread.start_new_thread(time.sleep, (600,))": "a native thread",
    "kept = concurrent.futures.ThreadPoolExecutor(1, 'busy'); kept.submit(done.wait)": "the thread 'busy_0'",
    "signal.alarm(600)": "a signal timer",
    "os.register_at_fork(before=connect)": "a connection to",
    "kept = multiprocessing.Pipe()": "a socket",
    "kept = socket.socket(type=socket.SOCK_DGRAM)": "a socket",
    "kept = subprocess.Popen(['cat'], stdin=subprocess.PIPE)": "pipe:",
    "kept = sqlite3.connect('shop.db'); kept.execute('create table orders (id)')": "shop.db open",
    "kept = mmap.mmap(-1, 4096)": "writable shared memory",
}
# `connect` keeps a connection to the test's server.
CONNECT = "connections = []\ndef connect(*_): connections.append(socket.create_connection({!r}))\n"

HARMLESS = """
lock, null = open('lock', 'a'), open(os.devnull, 'r+')
syslog = logging.handlers.SysLogHandler(('127.0.0.1', 9))
memory = sqlite3.connect(':memory:')
"""

# Finds the signals that a child blocks, ignores and catches, and the exit code of one that gets SIGTERM as it starts.
SIGNALS = """
def report(pipe):
    lines = [line for line in open('/proc/self/status') if line.startswith(('SigBlk', 'SigIgn', 'SigCgt'))]
    # The signals from 32 on depend on how glibc has started the process.
    status = [int(line.split()[1], 16) % 2**31 for line in lines]
    handlers = [signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM)]
    pipe.send([status, [getattr(each, '__name__', repr(each)) for each in handlers], signal.set_wakeup_fd(-1)])
def inspect_child():
    context, (ours, theirs) = multiprocessing.get_context('fork'), multiprocessing.Pipe()
    context.Process(target=report, args=[theirs]).start()
    return ours.recv()
def terminate_child():
    if not (child := os.fork()):
        time.sleep(10)
        os._exit(0)
    os.kill(child, signal.SIGTERM)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
"""


def declare(cluster: Cluster, client: Client, name: str, imports: Mapping[str, str]) -> None:
    """Declares a preloaded action for each import."""
    (directory := cluster.work / name).mkdir()
    path = f"{ENVIRONMENT['PYTHONPATH']}:{Path(__file__).parent}"
    keys = {"working_dir": str(directory), "where": f"name == {IDS[0]}", "preload": True}
    command = [sys.executable, "-m", "stint", "run", "imported:execute"]
    actions = {
        action: keys | {"command": command, "environment": {"PYTHONPATH": path, "ON_IMPORT": code}}
        for action, code in imports.items()
    }
    client.apply(tomli_w.dumps({"set": name, "actions": actions}))


def result(client: Client, id: str) -> str:
    job = client.wait(id, timeout=TIMEOUT)
    equal((job.status, job.attempt), ("done", 1), job)
    return str(json.loads(job.result))


def output(client: Client, id: str) -> str:
    return "\n".join(line.data for line in client.logs(id))


def an_import_with_unsafe_state_is_not_forked(cluster: Cluster, client: Client) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        start = CONNECT.format(server.getsockname()) + "done = threading.Event()\n"
        imports = {f"unsafe{number}": start + code for number, code in enumerate(OBSTACLES)}
        declare(cluster, client, "unsafe", imports)
        ids = [client.submit(action, {"code": "done.set()"}).id for action in imports]
        for id, reason in zip(ids, OBSTACLES.values(), strict=True):
            equal((reason, result(client, id)), (reason, "False"))
            assert reason in output(client, id), (reason, output(client, id))


def a_late_connection_reaches_no_job(cluster: Cluster, client: Client) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(TIMEOUT)
        code = CONNECT.format(server.getsockname()) + "signal.signal(signal.SIGUSR1, connect)"
        declare(cluster, client, "late", {"late": code})
        equal(result(client, client.submit("late", {"code": "os.kill(IMPORTER, signal.SIGUSR1)"}).id), "True")
        with server.accept()[0]:
            ids = client.submit_all("late", [{"code": "result = connections"}] * 6)
            equal([result(client, id) for id in ids], ["True []"] * 6)


def forks_lock_a_file_separately(cluster: Cluster, client: Client) -> None:
    declare(cluster, client, "harmless", {"harmless": HARMLESS})
    holder = client.submit("harmless", {"code": "fcntl.flock(lock, fcntl.LOCK_EX); print('locked'); time.sleep(600)"})
    assert "locked" in (line.data for line in client.logs(holder.id, follow=True))
    code = "try: fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)\nexcept BlockingIOError: result = 'taken'"
    equal(result(client, client.submit("harmless", {"code": code}).id), "True taken")
    client.cancel(holder.id)
    client.wait(holder.id)
    assert "in execute" in output(client, holder.id), "the fork has lost the handler of SIGTERM"


def a_jobs_forks_get_no_signal_handler(cluster: Cluster, client: Client) -> None:
    setups = ["", "def own(*_): os._exit(3)\nsignal.signal(signal.SIGTERM, own)\n"]
    imports = {f"signals{number}": SIGNALS + setup for number, setup in enumerate(setups)}
    declare(cluster, client, "signals", imports)
    for action, code in imports.items():
        plain = [sys.executable, "-c", "from imported import NAMES; print(NAMES['inspect_child']())"]
        expected = subprocess.check_output(plain, cwd=Path(__file__).parent, env=ENVIRONMENT | {"ON_IMPORT": code})
        job = "result = inspect_child(); assert terminate_child() in (-15, 3)"
        equal(result(client, client.submit(action, {"code": job}).id), f"True {expected.decode().strip()}")


TESTS = [
    an_import_with_unsafe_state_is_not_forked,
    a_late_connection_reaches_no_job,
    forks_lock_a_file_separately,
    a_jobs_forks_get_no_signal_handler,
]
