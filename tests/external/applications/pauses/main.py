"""Runs one job of each client library, pauses until the servers have closed their connections, and repeats that."""

import json
import shutil
import sys
import threading
import time
from collections import defaultdict
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import stint
from harness import ENVIRONMENT, Cluster, run
from postgres import Postgres

IDLE_SECONDS = 2
ROUNDS = 4
NODE = [shutil.which("node"), str(Path("sdk/typescript/jobs.mjs").resolve())]
GO = [str(Path("go-jobs").resolve())]
PYTHON_ACTIONS = ["with_requests", "with_httpx", "with_async_httpx", "with_aiohttp", "with_asyncpg", "with_psycopg"]
COMMANDS = {"with_fetch": NODE, "with_axios": NODE, "with_pg": NODE, "with_net_http": GO, "with_pq": GO}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    timeout = IDLE_SECONDS

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


def main():
    web = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    threading.Thread(target=web.serve_forever, daemon=True).start()
    with closing(Postgres()) as postgres:
        options = f"-k {postgres.directory} -c listen_addresses=127.0.0.1 -c idle_session_timeout={IDLE_SECONDS}s"
        postgres.control("restart", "-o", options)
        with Cluster(sys.argv[1], size=1) as cluster, stint.Client(cluster.address) as client:
            declare(cluster)
            addresses = {
                "url": f"http://127.0.0.1:{web.server_port}/",
                "database": "postgres://shop@127.0.0.1/postgres?sslmode=disable",
            }
            processes = call_with_pauses(cluster, client, addresses)
    # A new process would have no old connection, and so would prove nothing.
    replaced = {action: pids for action, pids in processes.items() if len(pids) != 1}
    assert not replaced, f"these actions did not keep their process: {replaced}"
    print(f"passed: {len(processes)} libraries, each {ROUNDS} times in one process")


def declare(cluster):
    python = run([sys.executable, "-m", "stint", "declare", "python_jobs"], ENVIRONMENT)
    others = (f"[actions.{name}]\ncommand = {json.dumps(command)}\nreuse = 100\n" for name, command in COMMANDS.items())
    cluster.apply("\n".join([python, *others]))


def call_with_pauses(cluster, client, addresses):
    """Returns the process ids that each action's jobs have reported."""
    processes = defaultdict(set)
    for _ in range(ROUNDS):
        for action in [*PYTHON_ACTIONS, *COMMANDS]:
            job = client.wait(client.submit(action, addresses).id, follow_retries=False)
            assert job.status == "done", f"{action} failed: {cluster.cli('job', 'logs', job.id)}"
            processes[action].add(int(job.result))
        time.sleep(IDLE_SECONDS + 1)
    return processes


if __name__ == "__main__":
    main()
