"""Three replicas with TLS, tokens and actions, each a process that can be killed and started again."""

import functools
import http.client
import json
import os
import pathlib
import ssl
import time

import harness

IDS = [harness.replica_id(number) for number in (1, 2, 3)]
PATIENCE = 60
# The address of the balancer that the single sign-on test runs.
BALANCER_PORT = 7700
PAGE_URL = f"https://browser-balancer.test:{BALANCER_PORT}"
# Whether to also run the slow, repetitive tests.
IS_LONG = "STINT_PAGE_LONG" in os.environ

CONFIG = """
lease_ttl = "6s"
finish_limit = "0s"
capacity = { scan = 2, memory = 4 }

[actions.talk]
description = "Counts, with colours, and complains now and then."
command = ["sh", "-c", 'i=0; while [ $i -lt "$STINT_PARAM_LINES" ]; do printf "\\\\033[32mline\\\\033[0m %d of talk\\n" $i; [ $((i % 10)) = 3 ] && echo "complaint $i" >&2; i=$((i+1)); sleep "$STINT_PARAM_PAUSE"; done']
only_declared = true
parameters.lines = { required = true, minimum = 1, maximum = 100000, description = "How many" }
parameters.pause = { default = "0.1", values = ["0", "0.1", "1"] }

[actions.flood]
command = ["seq", "1", "{param:n}"]

[actions.say]
command = ["echo", "{param:text}"]

[actions.family]
children = true
command = ["sh", "-c", 'for action in noop noop fail; do PROGRAM job submit $action || exit 1; done']

[actions.fail]
command = ["sh", "-c", "echo 'this cannot work' >&2; exit 3"]
"""


class Cluster:
    """The tests' view of the cluster, which runs while `launcher` is entered. It names replicas by their index."""

    secrets: dict[str, str]

    def __init__(self, stint, work):
        self.stint, self.work = stint, pathlib.Path(work)
        self.host = harness.HOST
        self.connections = {}
        self.issuer = f"https://{self.host}:7701"
        (self.work / "oidc-secret").write_text(os.urandom(16).hex() + "\n")
        self.files = self.work / "cluster"
        self.files.mkdir()
        oidc = f"""
[oidc]
issuer = "{self.issuer}"
client_id = "stint"
client_secret_file = "{self.work / "oidc-secret"}"
url = "{PAGE_URL}"
ca = "{self.files / "ca.pem"}"
groups = {{ staff = "viewer", platform = "admin", "email:*@partner.example" = "viewer" }}
"""
        config = CONFIG.replace("PROGRAM", stint) + oidc
        self.launcher = harness.Cluster(stint, tls=True, config=config, directory=self.files)
        self.replicas = self.launcher.replicas
        self.ca = self.launcher.ca

    @property
    def admin(self):
        return self.launcher.token

    @functools.cached_property
    def context(self):
        return ssl.create_default_context(cafile=self.ca)

    def address(self, i):
        return self.replicas[i].address

    def url(self, i):
        return self.replicas[i].url

    def start(self, i):
        self.replicas[i].start()

    def kill(self, i):
        self.replicas[i].kill()

    def call(self, method, path, value=None, token=None, at=None, has_key=True):
        """Tries the replicas in turn until one responds."""
        end = time.monotonic() + PATIENCE
        places = [at] if at is not None else list(range(len(IDS)))
        data = None if value is None else json.dumps(value).encode()
        headers = {"Authorization": f"Bearer {token or self.admin}", "Content-Type": "application/json"}
        if has_key:
            headers["Idempotency-Key"] = os.urandom(8).hex()
        while True:
            for i in places:
                try:
                    status, why = self.ask(i, method, path, data, headers)
                except (OSError, http.client.HTTPException) as error:
                    why = error
                    continue
                if status < 300:
                    return json.loads(why) if why else None
                if status not in (401, 429, 503):
                    raise AssertionError(f"{method} {path}: {status} {why.decode()}")
            if time.monotonic() > end:
                tails = "\n".join(replica.tail() for replica in self.replicas)
                raise AssertionError(f"{method} {path}: no answer, at last {why}\n{tails}")
            time.sleep(0.1)

    def ask(self, i, method, path, data, headers):
        """Sends a request to one replica. Reuses the connection, because a handshake costs more than most calls."""
        if i not in self.connections:
            self.connections[i] = http.client.HTTPSConnection(self.address(i), timeout=15, context=self.context)
        connection = self.connections[i]
        try:
            connection.request(method, f"/api/v0{path}", data, headers)
            answer = connection.getresponse()
            return answer.status, answer.read()
        except (OSError, http.client.HTTPException):
            del self.connections[i]
            connection.close()
            raise

    def submit(self, action, **spec):
        return self.call("POST", "/jobs", {"action": action, **spec})["id"]

    def leader(self):
        """Returns the index of the leader."""
        return self.replicas.index(self.launcher.leader())

    def until_status(self, id, *statuses):
        return until(f"job {id} to be {statuses}", lambda: self.call("GET", f"/jobs/{id}")["status"] in statuses)

    def give(self, user, role):
        return self.call("POST", "/tokens", {"user": user, "role": role})


def until(what, condition, patience=PATIENCE):
    """Waits for a condition and returns its value. On timeout, reports the last value."""
    began = time.monotonic()
    seen = None
    while (waited := time.monotonic() - began) < patience:
        try:
            seen = condition()
        except AssertionError:
            raise
        except Exception as error:  # a page that is just being drawn
            seen = error
        else:
            if seen:
                return seen
        time.sleep(min(0.05 + waited / 8, 0.4))
    raise AssertionError(f"timed out waiting for {what}; seen last: {seen!r}")
