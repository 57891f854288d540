"""Tests the attention list from failure to recovery, and notifiers and checks."""

import http.server
import threading
import urllib.request

import overview
from roles_and_layout import fit

NIGHT = """
set = "night"
[notifiers.ops]
webhook = { url = "RECEIVER" }
[checks.old-backup]
expect_every = "EVERY"
[actions.dump]
shell = 'test -e MENDED || { echo "the disk is full" >&2; sleep 0.1; echo "cleaning up"; exit 3; }'
notify = { failure = "ops" }
[[actions.dump.schedules]]
name = "nightly"
schedule = "0 0 29 2 *"
[[actions.dump.schedules]]
name = "often"
schedule = "@every 7h"
[actions.crawl]
command = ["sleep", "600"]
max_running = 1
late = "1s"
slow = "1s"
"""


class Receiver(http.server.BaseHTTPRequestHandler):
    """Responds to every message with its server's configured status."""

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_):
        pass


def item(key):
    return f".needs [data-key='{key}']"


def attention_list_tracks_problems_until_resolved(cluster, browser):
    receiver = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    receiver.status = 200
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    mended = cluster.work / "mended"
    text = NIGHT.replace("RECEIVER", f"http://127.0.0.1:{receiver.server_port}/").replace("MENDED", str(mended))
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/")
    wait_for_empty_attention_list(browser)
    browser.shot("attention-calm")
    try:
        cluster.call("POST", "/declarations", {"text": text.replace("EVERY", "1s")})
        crawls = trigger_alarms(cluster, browser)
        inspect_failure_as_viewer(cluster, browser)
        cluster.call("POST", "/declarations", {"text": text.replace("EVERY", "25h")})
        exercise_notifier_and_check(cluster, browser, receiver)
        mended.touch()
        failing = item("failing schedule dump nightly")
        browser.click(f"{failing} button", "Pause")
        browser.until_text("is paused", failing)
        browser.click(f"{failing} button", "Retry")
        browser.click(f"{item('paused schedule dump nightly')} button", "Resume")
        browser.click(f"{item('paused queue say')} button", "Resume queue")
        for job in crawls:
            cluster.call("POST", f"/jobs/{job}/cancel")
        wait_for_empty_attention_list(browser)
        overview.shows_a_recovered_failure(browser)
    finally:
        cluster.call("POST", "/queues/say/resume")
        cluster.call("POST", "/declarations", {"text": 'set = "night"', "prune": True})
        receiver.shutdown()


def wait_for_empty_attention_list(browser):
    browser.until_text("Nothing needs attention", "main")


def trigger_alarms(cluster, browser):
    """Checks that alarms appear on an already open page. Returns the slow and the late job."""
    cluster.call("POST", "/crons/dump/run?name=nightly")
    cluster.call("POST", "/queues/say/pause", {"reason": "<b>not now</b>"})
    crawls = [cluster.submit("crawl") for _ in range(2)]
    browser.until_text("exit code 3", item("failing schedule dump nightly"))
    browser.until_text("the disk is full", item("failing schedule dump nightly"))
    browser.until_text("<b>not now</b>", item("paused queue say"))
    browser.until_text("its limit of 1 running job", item("late action crawl"))
    browser.find(item("slow action crawl"))
    browser.find(item("missing check old-backup"))
    assert "Nothing needs attention" not in browser.text("main")
    fit(browser, "attention")
    browser.go(f"{cluster.url(0)}/jobs/{crawls[1]}")
    browser.until_text("its limit of 1 running job", "#outcome")
    browser.click("#outcome a", "view running jobs")
    browser.find(f"tr[data-key='{crawls[0]}']")
    return crawls


def inspect_failure_as_viewer(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])
    for place, where in [("/crons/dump?name=nightly", ".facts"), ("/crons", "tr[data-key='dump nightly']")]:
        browser.go(cluster.url(0) + place)
        browser.until_text("failing since", where)
        browser.until_text("exit 3", where)
    browser.shot("crons-failing")
    for place, drawn in [("/alarms", "tr[data-key=ops]"), ("/", ".needs li")]:
        browser.go(cluster.url(0) + place)
        browser.find(drawn)
        assert not browser.has("main button:not([hidden])"), f"a viewer is offered something at {place}"
    browser.click(f"{item('failing schedule dump nightly')} a", "Output")
    browser.until_text("the disk is full", ".log")
    browser.until_text("failure to ops", "[aria-label=Notifications]")
    browser.until_text("succeeded", "[aria-label=Notifications]")
    browser.shot("job-notifications")


def exercise_notifier_and_check(cluster, browser, receiver):
    browser.sign_in(cluster.url(0), cluster.secrets["admin"])
    browser.click("button", "Submit a job")
    browser.until_text("dump", "#submit-action")
    assert "notify" not in browser.text("#submit-action")
    browser.go(f"{cluster.url(0)}/alarms")
    receiver.status = 500
    browser.click("tr[data-key=ops] button", "Send a test")
    browser.until_text("failed", "[data-name=tested]")
    browser.until_text("failing since", "tr[data-key=ops]")
    fit(browser, "alarms")
    browser.click("tr[data-key=old-backup] button", "New URL")
    urllib.request.urlopen(browser.find("dialog .secret").text, context=cluster.context).close()
    browser.click("dialog button", "Close")
    browser.until_text("succeeded", "tr[data-key=old-backup]")
    browser.click("[data-name=tested]")
    browser.until_text("500", ".log")
    assert "Retry" in browser.text(".title") and "Submit" not in browser.text(".title")
    receiver.status = 200
    browser.click("nav a", "Overview")
    browser.click(f"{item('failing notifier notify ops ops')} button", "Send a test")


# This test needs a cluster in which nothing has failed yet.
FIRST = [attention_list_tracks_problems_until_resolved]
