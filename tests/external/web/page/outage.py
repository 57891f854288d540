"""Tests the way from an outage to its repair: the home page's groups, and the page of the queues."""

import sys

from browser import Browser
from cluster import Cluster, until
from roles_and_layout import fit

RECEIPTS = 3_000
# These actions fail for the same reason, each after an automatic retry.
OTHERS = [f"sync-{number}" for number in range(5)]
OUTAGE_SECONDS_MAX = 600
# A warm process, because the test runs thousands of jobs.
SENDER = """
import json, os, sys
job = dict(os.environ)
while True:
    if is_up := os.path.exists("database-is-up"):
        with open("receipts", "a") as ledger:
            ledger.write(job["STINT_PARAM_ORDER"] + "\\n")
    else:
        print(f"order {job['STINT_PARAM_ORDER']}: connection to 10.0.0.7:5432 refused", file=sys.stderr, flush=True)
    os.write(0, b"0\\n" if is_up else b"1\\n")
    if not (line := sys.stdin.readline()):
        break
    job.update(json.loads(line))
"""


def an_outage_is_repaired_from_the_home_page(cluster: Cluster, browser: Browser) -> None:
    (cluster.work / "sender.py").write_text(SENDER)
    keys = f'command = ["{sys.executable}", "-IS", "sender.py"]\nworking_dir = "{cluster.work}"\nreuse = 100000\n'
    text = f'set = "outage"\n[actions.receipt]\n{keys}max_running = 2\nprefetch = 64\n'
    text += "".join(f'[actions.{name}]\n{keys}retries = 1\nbackoff = "0s"\n' for name in OTHERS)
    cluster.call("POST", "/declarations", {"text": text})
    try:
        orders = {str(order): action for order, action in enumerate(["receipt"] * RECEIPTS + OTHERS)}
        cluster.call("POST", "/queues/receipt/pause")
        cluster.call("POST", "/jobs/batch", {"jobs": [{"action": it, "parameters": {"order": order}} for order, it in orders.items()]})
        release_the_backlog(cluster, browser)
        wait_until_idle(cluster)
        [group] = cluster.call("GET", "/failures?set=outage")["groups"]
        row = f".needs [data-key='cause {group['cause']}']"
        browser.go(f"{cluster.url(0)}/")
        browser.until_text("3,005 failed jobs are unresolved", row)
        browser.until_text("3,000 unresolved", "[aria-label=Failures] [data-key=receipt]")
        assert browser.text("main").count("5432 refused") == 1, browser.text("main")
        fit(browser, "outage")

        (cluster.work / "database-is-up").touch()
        held = cluster.call("POST", "/maintenance", {"actions": OTHERS, "duration": "1h"})
        browser.click(f"{row} button", "Retry all")
        browser.shot("outage-retry")
        browser.click("dialog button", "Retry 3,005 jobs")
        # A colleague has the same idea, and selects all attempts.
        cluster.call("POST", "/jobs/bulk", {"operation": "retry", "filter": {"set": "outage", "status": "error"}}, at=1)
        until("the row to disappear", lambda: not browser.has(row), OUTAGE_SECONDS_MAX)
        browser.until_text(", ".join(OTHERS), ".needs [data-key='retrying queue']")
        browser.shot("outage-retrying")
        cluster.call("DELETE", f"/maintenance/{held['id']}")
        browser.go(f"{cluster.url(0)}/queues")
        browser.find("tr[data-key=receipt]")
        browser.shot("queues-draining")
        wait_until_idle(cluster)
        assert sorted((cluster.work / "receipts").read_text().split()) == sorted(orders)
    finally:
        cluster.call("POST", "/declarations", {"text": 'set = "outage"', "prune": True})


def release_the_backlog(cluster: Cluster, browser: Browser) -> None:
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/actions/receipt")
    browser.until_text("3,000 jobs are waiting", "[aria-label=Backlog]")
    browser.shot("action-backlog")
    browser.click("nav a", "Queues")
    for words in ("3,000", "not shrinking", "paused"):
        browser.until_text(words, "tr[data-key=receipt]")
    fit(browser, "queues")
    browser.until_text("warning", "#health")
    assert browser.js("return document.querySelector('.top').offsetHeight") < 50, "the header has two lines"
    browser.click("tr[data-key=receipt] button", "Resume")
    browser.until_text("Pause", "tr[data-key=receipt] .acts")


def wait_until_idle(cluster: Cluster) -> None:
    until("the jobs to finish", lambda: not cluster.call("GET", "/jobs?set=outage&status=waiting,running&limit=1")["jobs"], OUTAGE_SECONDS_MAX)


TESTS = [an_outage_is_repaired_from_the_home_page]
