"""Tests bulk operations, membership changes, child jobs and the statistics charts."""

import functools
import re

from selenium.webdriver.common.keys import Keys

from cluster import IDS, Cluster, until


def cancel_and_retry_affect_only_selected_rows(cluster, browser):
    waits = [cluster.submit("sleep", parameters={"seconds": "300", "batch": "choice"}, capacityMap={"gold": 1}) for _ in range(3)]
    done = cluster.submit("noop", parameters={"batch": "choice"}, capacityMap={"gold": 1})
    cluster.call("POST", f"/jobs/{done}/cancel")
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?text=choice")
    until("all four", lambda: len(browser.all("tbody tr")) == 4)
    for job in [*waits[:2], done]:
        browser.click(f"tr[data-key='{job}'] [data-name=pick]")
    browser.until_text("3 selected", ".chosen:not([hidden])")
    # Each button shows how many of the selected jobs it applies to.
    browser.until_text("Cancel 2", ".chosen:not([hidden])")
    browser.until_text("Retry 1", ".chosen:not([hidden])")
    browser.axe("a choice of rows")
    browser.shot("chosen")
    browser.click(".chosen button", "Cancel 2")
    browser.until_text("Cancel 2 jobs?", "dialog")
    browser.click("dialog button", "Go back")
    until("the dialog to go", lambda: not browser.has("dialog"))
    assert cluster.call("GET", f"/jobs/{waits[0]}")["status"] == "waiting", "nothing is done yet"
    browser.click(".chosen button", "Cancel 2")
    browser.click("dialog button.danger")
    for job in waits[:2]:
        cluster.until_status(job, "cancel")
    assert cluster.call("GET", f"/jobs/{waits[2]}")["status"] == "waiting"
    until("none to be chosen any more", lambda: not browser.has(".chosen:not([hidden])"))
    # No checkbox stays checked, so the next click selects a job.
    ticked = "return document.querySelectorAll('thead input:checked, tbody input:checked').length"
    assert browser.js(ticked) == 0, "what was chosen is forgotten, and its boxes are not"
    browser.click(f"tr[data-key='{done}'] [data-name=pick]")
    browser.click(".chosen button", "Retry 1")
    browser.click("dialog button.primary")
    retry = until("its retry", lambda: cluster.call("GET", f"/jobs/{done}").get("retriedByID"))
    # Select all, then none.
    browser.find(f"tr[data-key='{retry}']")
    browser.click("thead [data-name=all]")
    browser.until_text("4 selected", ".chosen:not([hidden])")
    browser.click(".chosen button", "Clear selection")
    until("no box to be ticked", lambda: browser.js(ticked) == 0 and not browser.has(".chosen:not([hidden])"))
    for job in (waits[2], retry):
        cluster.call("POST", f"/jobs/{job}/cancel")


def parent_and_child_jobs_link_to_each_other(cluster, browser):
    parent = cluster.submit("family")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{parent}")
    browser.until_text("0 unfinished, 1 failed", "[aria-label=Children]")
    until("all of them", lambda: len(browser.all(".family li")) == 3)
    browser.shot("children")
    browser.click(".family li a")
    browser.until_text("Parent", ".facts")
    browser.until_text(parent[:13], ".facts")
    # An old bookmark, from before the list had its own URL.
    browser.go(f"{cluster.url(0)}/?parent={parent}")
    until("its children alone", lambda: len(browser.all("tbody tr")) == 3)
    browser.until_text(f"children of {parent[:13]}")
    browser.click("button", "Clear")
    until("all", lambda: len(browser.all("tbody tr")) > 3 and "parent" not in browser.path())


@functools.cache
def submit_failures(cluster: Cluster) -> None:
    """Submits the failures for the charts, once. An earlier test calls this, because a sample takes 30 s."""
    # A sampling interval may end among these jobs.
    for _ in range(9):
        cluster.submit("fail")


def cluster_charts_match_the_statistics(cluster, browser):
    failed = lambda step: sum(step["ended"].get(it, 0) for it in ("error", "worker_dead", "worker_shutdown"))
    steps = lambda: cluster.call("GET", "/statistics", at=0)["samples"]
    submit_failures(cluster)
    until("a step with failures", lambda: any(failed(step) >= 5 for step in steps()))
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/cluster")
    plot = "figure.plot:nth-of-type(2)"
    browser.until_text("Failures per minute", plot)
    until("a line", lambda: len((browser.js("return document.querySelector(arguments[0])?.getAttribute('points')", f"{plot} polyline") or "").split()) > 1)

    def drawn():
        """Returns the chart's values, computed from the line's height and the labeled peak."""
        points = browser.js("return document.querySelector(arguments[0]).getAttribute('points')", f"{plot} polyline").split()
        peak = float(browser.text(f"{plot} .peak").replace(",", ""))
        return [round((108 - float(point.split(",")[1])) / 100 * peak) for point in points]

    def agrees():
        # New samples may arrive meanwhile, so the chart shows a prefix of the data.
        seen, known = drawn(), [failed(step) * 2 for step in steps()]
        return seen == known[: len(seen)] and max(seen) >= 10

    until("the line to be what the replica says", agrees)
    # Each sample can also be read with the keyboard.
    seen = drawn()
    place = seen.index(max(seen))
    browser.js("document.querySelector(arguments[0]).focus()", f"{plot} svg")
    # Start from the first sample, because another one may have arrived.
    browser.press(*[Keys.ARROW_LEFT] * (len(seen) + 1), *[Keys.ARROW_RIGHT] * place)
    browser.until_text(f"failed {max(seen)}", f"{plot} .legend")
    label = browser.js("return document.querySelector(arguments[0]).getAttribute('aria-label')", f"{plot} svg")
    assert re.match(r"Failures per minute: failed [\d.,]+; at most [\d.,]+ since ", label), label
    browser.shot("plots")


def follower_shows_the_health_of_all_replicas(cluster, browser):
    follower = (cluster.leader() + 1) % 3
    browser.sign_in(cluster.url(follower), cluster.secrets["viewer"], "/cluster")
    until("three that are healthy", lambda: browser.text("main tbody").count("healthy") == 3)
    until("three disks and lags", lambda: browser.text("main tbody").count(" free (") == 3 and browser.text("main tbody").count("entries") == 3)
    browser.shot("cluster-of-a-follower")
    submit_failures(cluster)


def admin_manages_replicas_and_leadership(cluster, browser):
    # A removal waits for the replica's jobs, and an earlier test leaves one that sleeps for ten minutes.
    for job in cluster.call("GET", "/jobs?action=sleep&status=running")["jobs"]:
        cluster.call("POST", f"/jobs/{job['id']}/cancel")
    leader = cluster.leader()
    here, gone = (leader + 1) % 3, (leader + 2) % 3
    browser.sign_in(cluster.url(here), cluster.secrets["admin"], "/cluster")
    browser.click("button", "Invite a replica")
    secret = until("the invitation", lambda: browser.text(".secret"))
    assert len(secret) > 20, secret
    browser.axe("an invitation")
    browser.click("dialog button", "✕")
    browser.click_twice(f"button[aria-label='Make leader: {IDS[here]}']", "Make leader")
    until("it to lead", lambda: cluster.leader() == here)
    browser.until_text(f"led by {IDS[here]}", ".title")
    browser.click("button", f"Remove {IDS[gone]}")
    browser.until_text("its ID is never reused", "dialog")
    browser.click("dialog button", "Go back")
    until("the dialog to go", lambda: not browser.has("dialog"))
    assert len(cluster.call("GET", "/meta/cluster_status", at=here)["members"]) == 3
    browser.click("button", f"Remove {IDS[gone]}")
    browser.click_twice("dialog button.danger", "Remove")
    until("it to be gone", lambda: len(cluster.call("GET", "/meta/cluster_status", at=here)["members"]) == 2)
    until("its row to be gone", lambda: IDS[gone] not in browser.text("main tbody"))


TESTS = [
    cancel_and_retry_affect_only_selected_rows,
    parent_and_child_jobs_link_to_each_other,
    follower_shows_the_health_of_all_replicas,
]
CHARTS = [cluster_charts_match_the_statistics]
# The earlier tests need three replicas.
LAST = [admin_manages_replicas_and_leadership]
