"""Tests single sign-on against a real provider, through a balancer, for the page and for `stint login`."""

import contextlib
import http.client
import json
import os
import re
import select
import socket
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

from browser import Browser
from cluster import BALANCER_PORT, PAGE_URL, Cluster, until

ATTEMPT_COOKIE = "__Host-stint-sign-in"


class Balancer:
    """Forwards TCP connections to one replica at a time."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.replica = cluster, 0
        self.clients: list[socket.socket] = []
        self.listener = socket.create_server((cluster.host, BALANCER_PORT))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                self.clients.append(client)
                threading.Thread(target=self.forward, args=[client], daemon=True).start()

    def forward(self, client: socket.socket) -> None:
        host, port = self.cluster.address(self.replica).split(":")
        with contextlib.suppress(OSError), client, socket.create_connection((host, int(port))) as server:
            while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
                (server if source is client else client).sendall(data)

    def switch(self) -> None:
        """Closes all connections, and sends new ones to the next replica."""
        self.replica = (self.replica + 1) % 3
        while self.clients:
            with contextlib.suppress(OSError):
                self.clients.pop().shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.switch()


@contextlib.contextmanager
def provider(cluster: Cluster, url: str = PAGE_URL) -> Iterator[None]:
    """Runs the provider, which has a new signing key each time."""
    tls = cluster.files / cluster.replicas[0].id
    secret = (cluster.work / "oidc-secret").read_text().strip()
    arguments = [cluster.issuer, f"{url}/login/callback", secret, tls / "client.pem", tls / "client.key"]
    command = ["node", cluster.work / "provider.mjs", *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        try:
            assert process.stdout
            output = ""
            while not output.endswith("listening\n"):
                line = process.stdout.readline()
                assert line, f"the provider did not start: {output}"
                output += line
            yield
        finally:
            process.kill()


def people_sign_in_through_a_provider(cluster: Cluster, browser: Browser) -> None:
    with contextlib.closing(Balancer(cluster)) as balancer:
        with provider(cluster):
            sign_in_at_one_replica_and_finish_at_another(cluster, browser, balancer)
            addresses_and_team_groups_give_roles(cluster, browser)
            invalid_id_tokens_are_refused(cluster, browser)
            state_parameter_cannot_be_reused(cluster, browser)
            secret = a_terminal_signs_in(cluster, browser)
        tokens_work_without_the_provider(cluster, browser, secret)
        a_terminal_outlasts_an_outage_of_the_provider(cluster, browser, balancer)
        with provider(cluster):
            a_public_client_needs_no_secret(cluster, browser, balancer.replica)


def sign_in_at_one_replica_and_finish_at_another(cluster: Cluster, browser: Browser, balancer: Balancer) -> None:
    browser.go(f"{PAGE_URL}/jobs?status=done")
    browser.axe("the sign-in page")
    browser.shot("single-sign-on")
    first = browser.text("p.faint code")
    browser.click("#single-sign-on")
    browser.find("#name")
    balancer.switch()
    authenticate(browser, "ann")
    assert browser.path() == "/jobs?status=done", browser.text()
    assert browser.js("return document.body.dataset.replica") not in ("", first)
    ann = caller(browser)
    assert (ann["user"], ann["role"]) == ("ann@example.org", "admin") and ann["expiresAt"], ann

    browser.click("button", "Sign out")
    browser.find("#single-sign-on")
    assert ann["tokenID"] not in [token["id"] for token in cluster.call("GET", "/tokens")["tokens"]]
    assert audit(cluster, "ann@example.org") == [("RevokeToken", "OK"), ("SignIn", "OK")]


def addresses_and_team_groups_give_roles(cluster: Cluster, browser: Browser) -> None:
    sign_in(browser, "bob")
    assert [caller(browser)[key] for key in ("user", "role")] == ["bob@partner.example", "viewer"]

    # Eve claims Bob's address without verification, and has a group that is named like an address.
    sign_in(browser, "eve")
    browser.until_text("eve has no role in this cluster")
    browser.axe("a failed sign-in")
    assert [(operation, result != "OK") for operation, result in audit(cluster, "eve")] == [("SignIn", True)]

    sign_in(browser, "dora")
    browser.until_text("dora@example.org has no role")
    file = cluster.work / "teams.toml"
    file.write_text('set = "sign-on"\n[teams.analytics]\ngroups = { data-eng = "operator" }\n')
    stint(cluster, "apply", str(file), "--address", cluster.address(0), "--token", cluster.admin, *ca(cluster))
    sign_in(browser, "dora")
    dora = caller(browser)
    assert not dora["role"] and dora["teams"] == {"analytics": "operator"}, dora


def invalid_id_tokens_are_refused(cluster: Cluster, browser: Browser) -> None:
    for name, reason in [
        ("forged", "not valid: Signature verification failed"),
        ("unsigned", "not valid: Signature verification failed"),
        ("expired", "not valid: Expired"),
        ("audience", "not valid: Invalid audiences"),
        ("issuer", "not valid: Invalid issuer"),
        ("nonce", "not valid: Invalid nonce"),
        ("denied", "access_denied"),
    ]:
        sign_in(browser, name)
        assert reason in browser.text(), (name, browser.text())
        assert "user" not in caller(browser), name
        assert audit(cluster, f"{name}@example.org") == []
    sign_in(browser, "intact")
    assert caller(browser)["user"] == "intact@example.org"


def state_parameter_cannot_be_reused(cluster: Cluster, browser: Browser) -> None:
    connection = http.client.HTTPSConnection(cluster.address(2), timeout=15, context=cluster.context)
    with contextlib.closing(connection):
        connection.request("GET", "/login/sso?next=//elsewhere.example")
        headers = connection.getresponse().headers
    value = headers["set-cookie"].split(";")[0].removeprefix(f"{ATTEMPT_COOKIE}=")
    cookie = {"name": ATTEMPT_COOKIE, "value": value, "url": PAGE_URL, "path": "/", "secure": True}

    # A link from another browser's attempt must not sign this one in.
    clear_cookies(browser)
    browser.go(headers["location"])
    authenticate(browser, "rita")
    browser.until_text("was started in another browser")
    callback = PAGE_URL + browser.path()

    browser.driver.execute_cdp_cmd("Network.setCookie", cookie)
    browser.go(callback)
    assert browser.path() == "/" and caller(browser)["user"] == "rita@example.org", browser.text()
    browser.go(callback)
    browser.until_text("this sign-in has expired, was already used")
    browser.driver.execute_cdp_cmd("Network.setCookie", cookie)
    browser.go(callback)
    browser.until_text("the authorization code has expired or was already used")
    # The provider issues a new code for the same state.
    browser.driver.execute_cdp_cmd("Network.setCookie", cookie)
    browser.go(headers["location"])
    authenticate(browser, "rita")
    browser.until_text("this sign-in was already used")
    assert [result == "OK" for _, result in audit(cluster, "rita@example.org")] == [False, True]


def a_terminal_signs_in(cluster: Cluster, browser: Browser) -> str:
    """Signs in twice, the second time to the saved context. Returns the token."""
    for name, arguments in [("tom", [f"{cluster.host}:{BALANCER_PORT}", *ca(cluster)]), ("tess", [])]:
        with terminal_login(cluster, name, arguments) as (link, code):
            clear_cookies(browser)
            browser.go(link)
            assert code not in browser.driver.page_source
            browser.fill("#code", "AAAA-AAAA\n")
            browser.until_text("That is not the code")
            browser.axe("the form for a terminal's code")
            browser.fill("#code", f"{code.lower()}\n")
            authenticate(browser, name)
            browser.until_text(f"Your terminal is signed in as {name}@example.org")
    stint(cluster, "job", "submit", "noop")
    assert audit(cluster, "tess@example.org") == [("Submit", "OK"), ("SignIn", "OK")]
    saved = re.search(r"stint_[\w-]{43}", (cluster.work / "home/stint/contexts.toml").read_text())
    assert saved
    return saved[0]


def tokens_work_without_the_provider(cluster: Cluster, browser: Browser, secret: str) -> None:
    browser.go(f"{PAGE_URL}/login")
    browser.click("#single-sign-on")
    browser.until_text(f"the identity provider is unavailable: Request failed: {cluster.issuer}")
    browser.click("a", "Try again")
    browser.fill("#token", f"{cluster.admin}\n")
    until("a local token to sign in", lambda: caller(browser).get("user") == "admin")
    assert cluster.call("GET", "/caller", token=secret)["user"] == "tess@example.org"


def a_terminal_outlasts_an_outage_of_the_provider(cluster: Cluster, browser: Browser, balancer: Balancer) -> None:
    """The terminal loses its connection too, and the provider returns with a new signing key."""
    with terminal_login(cluster, "otto", []) as (link, code):
        clear_cookies(browser)
        browser.go(link)
        browser.fill("#code", f"{code}\n")
        browser.until_text("the identity provider is unavailable")
        balancer.switch()
        with provider(cluster):
            browser.click("a", "Try again")
            browser.fill("#code", f"{code}\n")
            authenticate(browser, "otto")


def a_public_client_needs_no_secret(cluster: Cluster, browser: Browser, replica: int) -> None:
    config = cluster.replicas[replica].config
    text, count = re.subn(r'client_id = "stint"\nclient_secret_file = .*', 'client_id = "public"', config.read_text())
    assert count == 1, text
    config.write_text(text)
    cluster.replicas[replica].restart()
    sign_in(browser, "pia")
    assert caller(browser)["user"] == "pia@example.org", browser.text()


@contextlib.contextmanager
def terminal_login(cluster: Cluster, name: str, arguments: list[str]) -> Iterator[tuple[str, str]]:
    """Yields the link and the code of `stint login`, and then checks that it has signed in as `name`."""
    command = [cluster.stint, "login", "--sso", "--timeout", "60s", *arguments]
    with subprocess.Popen(command, env=environment(cluster), stderr=subprocess.PIPE, text=True) as login:
        assert login.stderr
        prompt = "".join(login.stderr.readline() for _ in range(3))
        found = re.search(r"(https://\S+)\n.*code (\w{4}-\w{4})", prompt)
        assert found, prompt
        yield found[1], found[2]
        rest = login.stderr.read()
        assert f"logged in as {name}@example.org (admin)" in rest, rest
        assert login.wait() == 0


def sign_in(browser: Browser, name: str) -> None:
    clear_cookies(browser)
    browser.go(f"{PAGE_URL}/login/sso?next=/jobs")
    authenticate(browser, name)


def clear_cookies(browser: Browser) -> None:
    """Leaves the page first, because a live page that loses its session navigates to the sign-in form."""
    browser.go("about:blank")
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})


def authenticate(browser: Browser, name: str) -> None:
    """Fills in the provider's form, and waits until the browser is back."""
    browser.fill("#name", f"{name}\n")
    script = "return document.readyState === 'complete' && location.origin"
    until("the return from the provider", lambda: browser.js(script) == PAGE_URL)


def caller(browser: Browser) -> dict[str, Any]:
    """Returns the API's answer to the browser's session, which is an error if it has none."""
    script = "fetch('/api/v0/caller').then((it) => it.text()).then(arguments[0])"
    answer: dict[str, Any] = json.loads(browser.driver.execute_async_script(script))
    return answer


def audit(cluster: Cluster, user: str) -> list[tuple[str, str]]:
    """Returns the operations and results of a user's audit records, newest first."""
    return [(it["operation"], it["result"]) for it in cluster.call("GET", f"/audit?user={user}")["records"]]


def ca(cluster: Cluster) -> list[str]:
    return ["--ca", str(cluster.ca)]


def environment(cluster: Cluster) -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "XDG_CONFIG_HOME": str(cluster.work / "home")}


def stint(cluster: Cluster, *arguments: str) -> None:
    subprocess.run([cluster.stint, *arguments], env=environment(cluster), check=True, stdout=subprocess.DEVNULL)


TESTS = [people_sign_in_through_a_provider]
