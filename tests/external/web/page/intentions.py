"""Tests that one intention has one effect, and that every view then equals a fresh load."""

import collections
import re

from cluster import until
from forms import choose, refused, submit_form

TOMORROW = "2099-01-01T00:00:00Z"
SET = """
set = "once"
[notifiers.once]
action = "noop"
[checks.once]
expect_every = "1000h"
[actions.once]
shell = 'test -e MENDED || { echo "once is broken" >&2; exit 1; }'
parameters.to = { default = "staging" }
[[actions.once.schedules]]
schedule = "0 3 1 1 *"
[actions.ship]
shell = "true"
parameters.to = { required = true, values = ["production", "staging"] }
[actions.gate.steps.ask]
approval = { message = "Go on?" }
[actions.gate.steps.work]
action = "once"
after = ["ask"]
"""
# Keeps the changes that the page asks for, also across navigation.
RECORD = """{
  const real = fetch;
  window.fetch = async (url, init) => {
    const isChange = init?.method !== "GET" && !init?.body?.includes('"dryRun":true');
    if (isChange) sessionStorage.changes = `${sessionStorage.changes ?? ""}${init.method} ${url}\\n`;
    const answer = await real(url, init);
    if (isChange && window.losesAnswer) throw new TypeError("Failed to fetch");
    return answer;
  };
}"""
# The text of a view, without the parts that move with the clock, and with the places of the upcoming runs.
VIEW = """
    const main = document.querySelector("main").cloneNode(true);
    for (const it of main.querySelectorAll(".ago, .days, #activity, svg, .axis")) it.replaceWith(it.closest(".strip")?.querySelector("svg")?.ariaLabel ?? "");
    return main.textContent;
"""


class Page:
    """An administrator's page, and the requests that it sends."""

    def __init__(self, cluster, browser):
        self.cluster, self.browser = cluster, browser
        self.mended = cluster.work / "once-mended"
        self.mended.unlink(missing_ok=True)
        cluster.call("POST", "/declarations", {"text": SET.replace("MENDED", str(self.mended))})
        browser.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": RECORD})
        browser.sign_in(cluster.url(0), cluster.secrets["admin"])
        self.expected = []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for operation in ("cancel", "dismiss"):
            self.cluster.call("POST", "/jobs/bulk", {"operation": operation, "filter": {"set": "once"}})
        self.cluster.call("POST", "/declarations", {"text": 'set = "once"', "prune": True})

    def go(self, path):
        self.browser.go(self.cluster.url(0) + path)

    def sent(self):
        return self.browser.js("return sessionStorage.changes ?? ''").splitlines()

    def expect(self, request):
        """Waits for one more request, which must be the only one since the last."""
        self.expected.append(request)
        until(request, lambda: len(self.sent()) >= len(self.expected))
        sent = self.sent()
        assert len(sent) == len(self.expected) and re.search(request, sent[-1]), (sent[-3:], request)

    def twice(self, request, *controls):
        """Double-clicks each control in turn. Only the last one may send anything."""
        for selector, words in controls:
            self.browser.click_twice(selector, words)
        self.expect(request)

    def equals_a_fresh_load(self):
        browser = self.browser
        here, path = browser.driver.current_window_handle, browser.path()
        browser.window()
        fresh = browser.driver.current_window_handle
        self.go(path)

        def are_equal():
            views = []
            for window in (fresh, here):
                browser.driver.switch_to.window(window)
                views.append(browser.js(VIEW))
            if views[0] != views[1]:
                raise ValueError(views)
            return True

        until(f"{path} to equal a fresh load", are_equal)
        browser.driver.switch_to.window(fresh)
        browser.driver.close()
        browser.driver.switch_to.window(here)

    def failed_job(self):
        job = self.cluster.submit("once")
        self.cluster.until_status(job, "error")
        return job

    def jobs(self, query):
        return collections.Counter(it["status"] for it in self.cluster.call("GET", f"/jobs?limit=1000&{query}")["jobs"])


def every_control_of_jobs_counts_a_double_click_once(cluster, browser):
    with Page(cluster, browser) as page:
        later = cluster.submit("once", scheduledAt=TOMORROW)
        page.go("/jobs?action=once&since=2020-01-01T00:00:00")
        page.twice("/cancel$", (f"tr[data-key='{later}'] button", "Cancel"))
        page.twice("/retry", (f"tr[data-key='{later}'] button", "Retry"))
        for verb, request in (("Retry", "/retry"), ("Dismiss", "/dismiss$"), ("Delete", "^DELETE")):
            job = page.failed_job()
            page.go("/jobs?action=once&unresolved=true")
            browser.click(f"tr[data-key='{job}'] [data-name=pick]")
            page.twice(request, (".chosen button", verb), ("dialog .buttons button", verb))
            page.equals_a_fresh_load()
        page.twice("/bulk$", (".title button", "All matching"), ("dialog label", "Dismiss"), ("dialog button.danger", "Dismiss"))
        page.go(f"/jobs/{cluster.submit('once', scheduledAt=TOMORROW)}")
        page.twice("/cancel$", (".title button", "Cancel"))
        page.equals_a_fresh_load()
        page.twice("/retry", (".title button", "Retry"))
        page.twice("/dismiss$", (".title button", "Dismiss"))
        page.equals_a_fresh_load()
        page.twice("^DELETE", (".title button", "Delete"), ("dialog button.danger", "Delete"))
        submit_form(browser)
        choose(browser, "noop")
        browser.js("document.querySelector('dialog [name=uniqueKey]').focus()")
        browser.enter_twice()
        page.expect("/jobs$")
        page.twice("/jobs$", (".title button", "Submit a copy"), ("dialog button.primary", "Submit"))
        for verb in ("Reject", "Approve"):
            run = cluster.submit("gate")
            page.go(f"/jobs/{run}")
            page.twice(f"/{verb.lower()}$", (".approvals button", verb), ("dialog .buttons button", verb))
        page.twice("/resume$", (".title button", "Resume"))
        for verb in ("Retry", "Dismiss"):
            cause = [cluster.call("GET", f"/jobs/{page.failed_job()}")["cause"] for _ in range(2)][0]
            page.go("/")
            page.twice("/bulk$", (f"[data-key='cause {cause}'] button", f"{verb} all"), ("dialog .buttons button", verb))
        page.equals_a_fresh_load()


def every_other_control_counts_a_double_click_once(cluster, browser):
    with Page(cluster, browser) as page:
        page.mended.touch()
        page.go("/crons?text=ONCE")
        for verb, request in (("Run now", "/run$"), ("Pause", "/pause$"), ("Resume", "/resume$")):
            page.twice(request, ("tr[data-key=once] button", verb))
            page.equals_a_fresh_load()
        browser.click_twice("tr[data-key=once] button", "Edit")
        browser.fill("dialog [name=schedule]", "0 3 * * *")
        browser.until_text("every day", "#preview")
        page.twice("/crons$", ("dialog button.primary", "Save"))
        page.equals_a_fresh_load()
        page.go("/crons/once")
        browser.click_twice(".title button", "Backfill")
        browser.until_text("Days are those of UTC", "dialog")
        browser.js("for (const it of document.querySelectorAll('dialog [type=date]')) it.value = '2020-01-01'")
        page.twice("/backfill$", ("dialog button", "Preview"), ("dialog button", "Start backfill"))
        page.twice("^DELETE", (".title button", "Delete"), ("dialog button.danger", "Delete"))
        page.go("/queues?text=ONCE")
        browser.click_twice("tr[data-key=once] button", "Pause")
        browser.find("dialog [name=reason]:focus")
        browser.enter_twice()
        page.expect("/pause$")
        page.equals_a_fresh_load()
        page.twice("/resume$", ("tr[data-key=once] button", "Resume"))
        page.go("/actions/once")
        page.twice("/maintenance$", (".title button", "Start maintenance"), ("dialog button", "Hold jobs"))
        page.equals_a_fresh_load()
        page.go("/")
        page.twice("^DELETE", (".needs button", "End maintenance"), ("dialog button", "End now"))
        page.go("/alarms")
        page.twice("/test$", ("tr[data-key=once] button", "Send a test"))
        page.twice("/url$", ("tr[data-key=once] button", "New URL"))
        page.go("/workers")
        card = f"[id='{cluster.call('GET', '/workers')['workers'][0]['id']}']"
        browser.click(f"{card} summary")
        browser.until_text("once", f"{card} details")
        page.twice("/drain$", (f"{card} button", "Drain"), ("dialog button.primary", "Drain"))
        page.twice("/resume$", (f"{card} button", "Resume"))
        page.twice("/capacity$", (f"{card} button", "Capacity"), ("dialog button.primary", "Save"))
        browser.find(f"{card} details[open]")
        page.go("/settings")
        page.twice("/settings$", ("button.primary", "Save"))
        browser.click_twice("button", "New token")
        browser.fill("dialog [name=user]", "twice")
        page.twice("/tokens$", ("dialog button.primary", "Create"))
        browser.click("dialog:has(.secret) button", "Close")
        page.twice("^DELETE", ("button[aria-label$='of twice']", "Revoke"), ("dialog button.danger", "Revoke"))
        page.go("/actions/ship")
        page.twice("/declarations$", (".title button", "Remove"), ("dialog button.danger", "Remove"))
        until("the list", lambda: browser.path() == "/actions")
        page.equals_a_fresh_load()
        page.go("/cluster")
        page.twice("/invitations$", ("button", "Invite a replica"))


def a_confirmation_binds_the_jobs_that_it_counted(cluster, browser):
    with Page(cluster, browser) as page:
        cluster.call("POST", "/queues/once/pause")
        later = cluster.submit("once", parameters={"to": "Counted"}, scheduledAt=TOMORROW)
        for _ in range(3):
            cluster.submit("once", parameters={"to": "Counted"})
        page.go("/queues?text=once")
        browser.click("tr[data-key=once] [data-name=waiting]")
        until("the backlog alone", lambda: browser.has("table.jobs") and len(browser.all("tbody tr")) == 3)
        browser.click("button", "All matching jobs")
        browser.click("dialog button.danger", "Cancel 3 jobs")
        browser.until_text("3 jobs canceled", "dialog")
        page.go("/jobs?text=TO%3DCounted&status=cancel")
        browser.click("button", "All matching jobs")
        browser.click("dialog [value=delete]")
        browser.until_text("Delete 3 jobs", "dialog")
        for job in [later, cluster.submit("once", parameters={"to": "Counted"})]:
            cluster.call("POST", f"/jobs/{job}/cancel")
        browser.enter_twice()
        browser.until_text("3 jobs deleted", "dialog")
        assert page.jobs("text=to%3DCounted") == {"cancel": 2}
        cluster.call("POST", "/queues/once/resume")


def a_lost_answer_is_safe_to_repeat(cluster, browser):
    with Page(cluster, browser) as page:
        submit_form(browser)
        choose(browser, "ship")
        refused(browser, "this parameter is missing")
        browser.js("document.querySelector(\"[name='p:to']\").value = 'staging'; window.losesAnswer = true")
        refused(browser, "it may have started")
        browser.js("window.losesAnswer = false")
        browser.click("dialog button.primary")
        browser.until_text("succeeded", ".title")
        assert page.jobs("action=ship&text=staging") == {"done": 1}

        job = page.failed_job()
        page.go(f"/jobs/{job}")
        browser.js("window.losesAnswer = true")
        browser.click(".title button", "Retry")
        browser.until_text("it may have started", "#toasts")
        browser.js("window.losesAnswer = false")
        browser.click(".title button", "Retry")
        retry = cluster.call("GET", f"/jobs/{job}")["retriedByID"]
        until("the first retry", lambda: browser.path() == f"/jobs/{retry}")


def views_show_repairs_pauses_and_refusals(cluster, browser):
    with Page(cluster, browser) as page:
        job = cluster.call("POST", "/crons/once/run")["id"]
        cluster.until_status(job, "error")
        page.go("/crons/once")
        browser.until_text("failed", "[aria-label=History]")
        page.mended.touch()
        cluster.call("POST", f"/jobs/{job}/retry")
        browser.until_text("succeeded", "[aria-label=History]")
        assert "failed" not in browser.text("[aria-label=History]")
        cluster.call("POST", "/crons/once/pause")
        until("no upcoming runs", lambda: not browser.has(".ticks"))
        page.go("/jobs")
        browser.find("tbody tr")
        browser.fill("[name=text]", "ü" * 256 + "\n")
        browser.until_text("at most 256 bytes", ".under .problem")
        assert not browser.has("tbody tr")


TESTS = [
    every_control_of_jobs_counts_a_double_click_once,
    every_other_control_counts_a_double_click_once,
    a_confirmation_binds_the_jobs_that_it_counted,
    a_lost_answer_is_safe_to_repeat,
    views_show_repairs_pauses_and_refusals,
]
