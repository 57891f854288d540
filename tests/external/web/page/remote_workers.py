"""Tests that remote workers are listed, counted, reported missing and revoked like those of replicas."""

import re
import urllib.request

from cluster import until
from harness import Daemon

# Together with the replicas' workers, they fill more than one page.
MACHINES = 22
DECLARED = """
set = "machines"
[actions.train]
shell = 'echo "<b>loss</b> 0.1" > "$STINT_RESULT"'
where = "gpu"
schedules = [{ schedule = "@yearly", everywhere = true }]
"""


def start(cluster, name, invitation):
    options = [f"--invitation={invitation}", f"--ca={cluster.ca}", f"--data-dir={cluster.work}/{name}/data"]
    worker = Daemon([cluster.stint, "worker", "run", *options, "--set=worker.lease_ttl=8s"], cluster.work / name)
    worker.start()
    return worker


def metric(cluster, name):
    """Returns the action as each replica that has it reports it."""
    headers = {"Authorization": f"Bearer {cluster.admin}"}
    asked = (urllib.request.Request(f"{cluster.url(i)}/metrics", headers=headers) for i in range(3))
    text = "".join(urllib.request.urlopen(it, context=cluster.context).read().decode() for it in asked)
    return [float(it) for it in re.findall(rf'^{name}{{action="train"}} (.*)', text, re.MULTILINE)]


def remote_workers_can_be_listed_and_revoked(cluster, browser):
    cluster.call("POST", "/declarations", {"text": DECLARED})
    browser.sign_in(cluster.url(0), cluster.admin)
    until("the warning", lambda: "Start a worker whose labels match `gpu`" in browser.find("#health a").get_attribute("title"))
    assert "train" not in browser.text("#banners")
    gpu, plain = (
        cluster.call("POST", "/workers/invitations", it)["invitation"]
        for it in ({"labels": {"gpu": "a100 80G"}}, {"uses": MACHINES - 1})
    )
    processes = [start(cluster, f"machine{n}", plain if n else gpu) for n in range(MACHINES)]
    try:
        browser.go(f"{cluster.url(0)}/workers")
        browser.until_text("of 25 live", ".title")
        assert start(cluster, "late", gpu).wait() != 0
        browser.until_text("invitation", "#refused")
        assert len(browser.all(".worker")) == 24
        browser.shot("machines")
        browser.click("nav a", "Next page")
        until("the last one", lambda: len(browser.all(".worker")) == 1)
        browser.fill("[name=where]", "zone = eu\n")
        browser.until_text("at character 6", "main")
        browser.fill("[name=where]", "gpu\n")
        browser.until_text("1 of 1 live", ".title")
        browser.click(".labels a", "gpu=a100 80G")
        until("those with the label", lambda: "80G" in browser.path() and len(browser.all(".worker")) == 1)
        browser.axe("a machine")
        check_remote_worker_jobs(cluster, browser)
        lost = cluster.submit("sleep", where="gpu", parameters={"seconds": "600"})
        until("the job to start", lambda: cluster.call("GET", f"/jobs/{lost}")["status"] == "running")
    finally:
        for process in processes:
            process.kill()
    browser.until_text(f"{MACHINES} workers are dead", "#banners")
    until("that nobody offers it", lambda: metric(cluster, "stint_action_unoffered") == [1, 1, 1])
    check_retry_is_offered_only_when_final(cluster, browser, lost)
    browser.go(cluster.url(0))
    browser.click(".needs a", "bring its host back, or run")
    browser.click(".worker button", "Revoke")
    browser.click("dialog button", "Revoke")
    browser.until_text("No worker matches", ".title")
    for worker in cluster.call("GET", "/workers")["workers"]:
        if worker["kind"] == "machine":
            cluster.call("POST", f"/workers/{worker['id']}/revoke")
    cluster.call("POST", "/declarations", {"text": 'set = "machines"', "prune": True})


def check_remote_worker_jobs(cluster, browser):
    browser.go(f"{cluster.url(0)}/crons/train")
    browser.click("button", "Edit")
    browser.until_text("No changes", "#changes")
    assert browser.find("[name=everywhere]").is_selected()
    job = cluster.submit("train", where="os == linux")
    browser.go(f"{cluster.url(0)}/jobs/{job}")
    browser.until_text("<b>loss</b> 0.1", "#result")
    browser.until_text("os == linux", ".facts")
    browser.shot("result")
    claims = len(cluster.call("GET", f"/jobs/{job}")["attempts"])
    until("that each claim is counted once", lambda: sum(metric(cluster, "stint_claims_total")) == claims)


def check_retry_is_offered_only_when_final(cluster, browser, lost):
    """A job whose worker died waits for another one, although its status is also that of a final job."""
    row = f"tr[data-key='{lost}']"
    browser.go(f"{cluster.url(0)}/jobs")
    browser.until_text("worker died", row)
    assert not browser.has(f"{row} [data-name=retry]")
    browser.go(f"{cluster.url(0)}/jobs/{lost}")
    browser.until_text("worker died", ".title")
    assert not browser.has("[data-name=retry]")
    browser.click("[data-name=cancel]")
    until("the Retry button", lambda: browser.has("[data-name=retry]"))


TESTS = [remote_workers_can_be_listed_and_revoked]
