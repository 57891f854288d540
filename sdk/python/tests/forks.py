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

# The code of an import, and the reasons why its process must not fork. Each import costs two processes.
OBSTACLES = {
    "threading.Thread(target=done.wait).start(); signal.alarm(600); pair = multiprocessing.Pipe()\n"
    "cat = subprocess.Popen(['cat'], stdin=subprocess.PIPE)\n"
    "db = sqlite3.connect('shop.db'); db.execute('create table if not exists orders (id)')": [
        "the thread 'Thread-1",
        "a signal timer",
        "a socket",
        "pipe:",
        "shop.db open",
    ],
    "_thread.start_new_thread(time.sleep, (600,))\n"
    "pool = concurrent.futures.ThreadPoolExecutor(1, 'busy'); pool.submit(done.wait)\n"
    "receiver = socket.socket(type=socket.SOCK_DGRAM); receiver.bind(('127.0.0.1', 0))": [
        "a native thread",
        "the thread 'busy_0'",
        "a socket",
    ],
    "os.register_at_fork(before=connect)": ["a connection to", "so each process repeats the import"],
}
# `connect` keeps a connection to the test's server.
CONNECT = "connections = []\ndef connect(*_): connections.append(socket.create_connection({!r}))\n"

HARMLESS = """
locks, null, log = [open('append', 'a+'), open('write', 'w')], open(os.devnull, 'r+'), open('log', 'w', buffering=1)
syslog = logging.handlers.SysLogHandler(('127.0.0.1', 9))
memory = sqlite3.connect(':memory:')
mutex, count = multiprocessing.get_context('spawn').Lock(), multiprocessing.Value('i')
statsd = socket.socket(type=socket.SOCK_DGRAM); statsd.connect(RECEIVER)
server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), http.server.BaseHTTPRequestHandler)
threading.Thread(target=lambda: server.serve_forever()).start()
def take(file):
    try: return fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB) is None
    except BlockingIOError: return False
def work():
    log.write('line\\n'); statsd.send(b'x'); count.value += 1
    addresses = []
    for fd in range(3, 100):
        try: addresses.append(socket.fromfd(fd, socket.AF_INET, socket.SOCK_STREAM).getsockname())
        except OSError: pass
    return [count.value, mutex.acquire(False), *map(take, locks), server.server_address in addresses]
"""

# A writer that empties its queue once the main thread has ended.
WRITER = """
def write(): threading.main_thread().join(); time.sleep(DELAY); print('written')
threading.Thread(target=write).start()
def tick(): threading.Timer(0.1, tick).start()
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
    (child := context.Process(target=report, args=[theirs])).start()
    child.join()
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
        for id, reasons in zip(ids, OBSTACLES.values(), strict=True):
            equal(result(client, id), "False", reasons)
            text = output(client, id)
            equal([reason for reason in reasons if reason not in text], [], text)


def the_imports_threads_finish_but_do_not_keep_a_process(cluster: Cluster, client: Client) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        start = CONNECT.format(server.getsockname()) + WRITER
        imports = {"endless": start + "DELAY = 0.1; tick()", "connected": start + "DELAY = 2.5; connect()"}
        declare(cluster, client, "writers", imports)
        for id in [client.submit(action, {"code": ""}).id for action in imports]:
            equal(result(client, id), "False")
            assert "written" in output(client, id), output(client, id)


def a_late_connection_reaches_no_job(cluster: Cluster, client: Client) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(TIMEOUT)
        code = CONNECT.format(server.getsockname()) + "signal.signal(signal.SIGUSR1, connect)"
        declare(cluster, client, "late", {"late": code})
        equal(result(client, client.submit("late", {"code": "os.kill(IMPORTER, signal.SIGUSR1)"}).id), "True")
        with server.accept()[0]:
            ids = client.submit_all("late", [{"code": "result = connections"}] * 3)
            equal([result(client, id) for id in ids], ["True []"] * 3)


def forks_share_only_what_is_safe(cluster: Cluster, client: Client) -> None:
    with socket.socket(type=socket.SOCK_DGRAM) as receiver:
        receiver.bind(("127.0.0.1", 0))
        receiver.settimeout(TIMEOUT)
        declare(cluster, client, "harmless", {"harmless": f"RECEIVER = {receiver.getsockname()}{HARMLESS}"})
        holder = client.submit("harmless", {"code": "print(work(), server.server_port); time.sleep(600)"})
        first, _, port = next(line.data for line in client.logs(holder.id, follow=True)).rpartition(" ")
        equal(first, "[1, True, True, True, False]")
        with socket.create_connection(("127.0.0.1", int(port)), TIMEOUT) as scraper:
            second = client.submit("harmless", {"code": "result = work(); server.shutdown()"})
            equal(result(client, second.id), "True [2, False, False, False, False]")
            scraper.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b" 501 " in scraper.recv(100)
        equal(len({receiver.recvfrom(1)[1] for _ in range(2)}), 2)
    equal((cluster.work / "harmless" / "log").read_text(), "line\n" * 2)
    client.cancel(holder.id)
    client.wait(holder.id)
    assert "in execute" in output(client, holder.id), "the fork has lost the handler of SIGTERM"


def a_jobs_forks_get_no_signal_handler(cluster: Cluster, client: Client) -> None:
    setups = ["", "def own(*_): os._exit(3)\nsignal.signal(signal.SIGTERM, own)\n"]
    imports = {f"signals{number}": SIGNALS + setup for number, setup in enumerate(setups)}
    declare(cluster, client, "signals", imports)
    for action, code in imports.items():
        plain = [sys.executable, "-c", "from imported import NAMES; print(NAMES['inspect_child']())"]
        # A shell starts a background command with SIGINT ignored, and nohup with SIGHUP. A job inherits neither.
        plain[:0] = ["env", "--default-signal=INT,HUP"]
        expected = subprocess.check_output(plain, cwd=Path(__file__).parent, env=ENVIRONMENT | {"ON_IMPORT": code})
        job = "result = inspect_child(); assert terminate_child() in (-15, 3)"
        equal(result(client, client.submit(action, {"code": job}).id), f"True {expected.decode().strip()}")


def a_shutdown_hook_lets_the_job_clean_up(cluster: Cluster, client: Client) -> None:
    hook = "def close(number, _): signal.signal(number, signal.SIG_DFL); os.kill(os.getpid(), number)\n"
    declare(cluster, client, "hooked", {"hooked": hook + "signal.signal(signal.SIGTERM, close)"})
    id = client.submit("hooked", {"code": "try: print('started'); time.sleep(600)\nfinally: print('cleaned')"}).id
    for line in client.logs(id, follow=True):
        if line.data == "started":
            client.cancel(id)
    assert "cleaned" in output(client, id).splitlines()


TESTS = [
    an_import_with_unsafe_state_is_not_forked,
    a_late_connection_reaches_no_job,
    the_imports_threads_finish_but_do_not_keep_a_process,
    forks_share_only_what_is_safe,
    a_jobs_forks_get_no_signal_handler,
    a_shutdown_hook_lets_the_job_clean_up,
]
