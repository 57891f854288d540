"""Follows docs/operations/proxy.md with real nginx: the page, sign-in, the command line and notifications."""

import contextlib
import os
import pathlib
import re
import subprocess
import urllib.request
from collections.abc import Iterator

from browser import Browser
from cluster import PATIENCE, Cluster, until
from harness import Daemon
from single_sign_on import provider

MANUAL = pathlib.Path(__file__).resolve().parents[4] / "docs/operations/proxy.md"
CLIENT_PORT, PEER_PORT, PROXY_PORT, UNUSED_PORT = range(7800, 7804)
JOBS = """
notifiers.desk.action = "record"
checks.outside.expect_every = "25h"
[actions.record]
shell = 'printf %s "$STINT_PARAM_LINK" > PLACE/link'
[actions.gated]
shell = 'for name in first second; do until [ -e PLACE/$name ]; do sleep 0.1; done; echo "$name gate"; done; false'
notify.failure = "desk"
"""


class Site:
    """A cluster of its own behind nginx. The other tests' authority stands for the company's."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.place = cluster, cluster.work / "proxy"
        self.url = f"https://{cluster.host}:{PROXY_PORT}/stint"
        self.place.mkdir()
        system = {"XDG_CONFIG_HOME": str(self.place), "SSL_CERT_FILE": str(cluster.ca)}
        self.environment = {"PATH": os.environ["PATH"] + ":/usr/sbin", **system}

    def stint(self, *arguments: str) -> str:
        command = [self.cluster.stint, *arguments]
        done = subprocess.run(command, env=self.environment, cwd=self.place, capture_output=True, check=False)
        assert done.returncode == 0, done
        return done.stdout.decode().strip()

    @contextlib.contextmanager
    def running(self, name: str, *command: str) -> Iterator[Daemon]:
        with Daemon(command, self.place / name, self.environment, cwd=self.place).running() as daemon:
            yield daemon

    def read(self, name: str) -> str:
        return str((self.place / name).read_text())

    def fetch(self, url: str) -> bytes:
        with urllib.request.urlopen(url, context=self.cluster.context, timeout=PATIENCE) as response:
            return bytes(response.read())

    def create_cluster(self) -> None:
        host = self.cluster.host
        ports = [f"--client-port={CLIENT_PORT}", f"--peer-port={PEER_PORT}", "--allow-loopback", "--replicas=1"]
        self.stint("cluster", "create", "--config", "stint.toml", "--data-dir", "data", "--advertise", host, *ports)
        text = self.read("stint.toml").replace("[replica]", f"[replica]\npublic_url = '{self.url}'")
        oidc = f"issuer = '{self.cluster.issuer}'\nclient_id = 'public'\nca = '{self.cluster.ca}'"
        (self.place / "stint.toml").write_text(f"{text}\n[oidc]\n{oidc}\ngroups.platform = 'admin'\n")

    def configure_nginx(self) -> None:
        """Uses the manual's configuration, in which two of the three replicas are down."""
        host, text = self.cluster.host, MANUAL.read_text().split("```nginx")[1].split("```")[0]
        for pattern, value in {
            r"replica-2\S+:7400": f"{host}:{CLIENT_PORT} max_fails=0",
            r"replica-\S+:7400": f"{host}:{UNUSED_PORT}",
            "listen 443": f"listen {host}:{PROXY_PORT}",
            "/etc/nginx/tools": f"{self.cluster.files}/{self.cluster.replicas[0].id}/client",
            "/etc/nginx/stint-ca.pem": f"{self.place}/data/ca.pem",
        }.items():
            text = re.sub(pattern, value, text)
        paths = "".join(f"{kind}_temp_path .;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        main = "daemon off; master_process off; user root; pid nginx.pid; error_log stderr; events {}"
        (self.place / "nginx.conf").write_text(f"{main} http {{ access_log access.log; {paths} {text} }}")


def everything_works_under_a_prefix_of_nginx(cluster: Cluster, browser: Browser) -> None:
    site = Site(cluster)
    site.create_cluster()
    site.configure_nginx()
    serve = [cluster.stint, "serve", "--config", "stint.toml", "--set", "worker.enabled=false"]
    with (
        site.running("replica", *serve) as replica,
        site.running("nginx", "nginx", "-p", str(site.place), "-c", "nginx.conf"),
        provider(cluster, site.url),
    ):
        until("the replica", lambda: site.fetch(f"{site.url}/readyz"))
        a_terminal_signs_in(site, browser)
        (site.place / "jobs.toml").write_text(JOBS.replace("PLACE", str(site.place)))
        site.stint("apply", "--yes", "jobs.toml")
        assert site.fetch(site.stint("check", "outside", "--url")).strip() == b"ok"
        assert b'"basePath":"/stint/api/v0"' in site.fetch(f"{site.url}/api/v0/docs.json")
        worker = ["--invitation", site.stint("worker", "invite").split()[-1], "--data-dir", "worker/data"]
        with site.running("worker", cluster.stint, "worker", "run", *worker):
            a_job_is_followed(site, browser)
        browser.click("button", "Sign out")
        browser.click("#single-sign-on")
        browser.fill("#name", "ann\n")
        browser.until_text("second gate", ".needs")
        browser.until_text("1 unresolved", "[aria-label=Failures]")
        assert_links_have_the_prefix(browser)
        replica.kill()
        browser.until_text("Connection to the replica lost", "#banners")
        browser.click(".needs button", "Retry")
        browser.until_text("it may have started")
    assert not re.findall(r'"(?:GET|POST) (?!/stint/)\S+', site.read("access.log"))


def a_terminal_signs_in(site: Site, browser: Browser) -> None:
    with site.running("login", site.cluster.stint, "login", "--sso", site.url) as login:
        prompt = until("the link", lambda: re.search(r"(https://\S+)\n.*code (\w{4}-\w{4})", site.read("login/log")))
        browser.go(prompt[1])
        browser.fill("#code", f"{prompt[2]}\n")
        browser.fill("#name", "ann\n")
        assert login.wait() == 0
    browser.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})


def a_job_is_followed(site: Site, browser: Browser) -> None:
    job = site.stint("job", "submit", "gated")
    browser.go(f"{site.url}/jobs/{job}")
    browser.fill("#token", site.read("admin.token").strip() + "\n")
    browser.until_text("running", ".title")
    assert browser.js("return document.getAnimations().length") == 0, "the page ignores reduced motion"
    cookies = [(it["name"], it["path"], it["secure"]) for it in browser.driver.get_cookies()]
    assert cookies == [("__Secure-stint", "/stint", True)], cookies
    with site.running("follow", site.cluster.stint, "job", "logs", "--follow", job):
        (site.place / "first").touch()
        browser.until_text("first gate", ".log")
        until("the line in the terminal", lambda: "first gate" in site.read("follow/log"))
    (site.place / "second").touch()
    browser.until_text("failed", ".title")
    assert until("the remote worker's message", lambda: site.read("link")) == browser.driver.current_url
    assert_links_have_the_prefix(browser)
    browser.click(".title button", "Retry")
    browser.until_text("Retry of", ".facts")
    browser.until_text("failed", ".title")


def assert_links_have_the_prefix(browser: Browser) -> None:
    paths = browser.js("return [...document.links].map((it) => it.pathname)")
    assert all(path.startswith("/stint/") for path in paths), paths


TESTS = [everything_works_under_a_prefix_of_nginx]
