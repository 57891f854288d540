"""Tests that each screen begins with its answer, that this is true, and that a control hits what it was aimed at."""

import datetime
from collections.abc import Iterator
from contextlib import contextmanager

from browser import Browser
from cluster import Cluster, until
from forms import submit_form
from selenium.webdriver.common.keys import Keys

POST_OFFICE = """
set = "post"
[actions.send-mail]
shell = 'test -e REPAIRED || { echo "order $STINT_PARAM_ORDER: HTTP $STINT_PARAM_STATUS" >&2; exit 1; }'
parameters = { order = { default = "1" }, status = { default = "503" } }
backoff = "0s"
[[actions.send-mail.schedules]]
name = "tokyo"
schedule = "0 2 * * *"
time_zone = "Asia/Tokyo"
paused = true
[actions.archive]
command = ["sleep", "{param:seconds}"]
max_running = 1
"""
BUTTON_PLACE = """
    const box = document.querySelector(arguments[0]).getBoundingClientRect();
    return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
"""
HOURS_READ = """
    const urls = performance.getEntriesByType("resource").map((it) => new URL(it.name)).filter((it) => it.pathname.endsWith("/statistics"));
    return Math.max(...urls.map((it) => Date.now() - Date.parse(it.searchParams.get("since")))) / 3600000;
"""
# The time between the first and the last label of the chart's axis.
AXIS_MINUTES = """
    const labels = [...document.querySelectorAll("#activity text[text-anchor=middle]")].map((it) => /(\\d+):(\\d+)/.exec(it.textContent));
    const minutes = labels.map((it) => (it ? it[1] * 60 + Number(it[2]) : 0));
    return (minutes.at(-1) - minutes[0] + 1440) % 1440;
"""


@contextmanager
def post_office(cluster: Cluster) -> Iterator[None]:
    (cluster.work / "repaired").unlink(missing_ok=True)
    cluster.call("POST", "/declarations", {"text": POST_OFFICE.replace("REPAIRED", str(cluster.work / "repaired"))})
    try:
        yield
    finally:
        for operation in ("cancel", "delete"):
            cluster.call("POST", "/jobs/bulk", {"operation": operation, "filter": {"set": "post"}})
        cluster.call("POST", "/queues/send-mail/resume")
        cluster.call("POST", "/declarations", {"text": 'set = "post"', "prune": True})


def send(cluster: Cluster, orders: range, status: str = "503", **options: str) -> list[str]:
    jobs = [{"action": "send-mail", "parameters": {"order": str(it), "status": status}, **options} for it in orders]
    return [it["id"] for it in cluster.call("POST", "/jobs/batch", {"jobs": jobs})["jobs"]]


def rows(browser: Browser) -> list[str]:
    return list(browser.js("return [...document.querySelectorAll('tbody tr')].map((it) => it.dataset.key)"))


def a_backlog_comes_first_and_later_jobs_are_spared(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        cluster.call("POST", "/queues/send-mail/pause")
        due, later = send(cluster, range(400)), send(cluster, range(400, 470), delay="20h")
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/")
        browser.until_text("send-mail", "#activity [data-name=Waiting]")
        assert int(browser.text("[data-name=Waiting] dd")) >= 400 and "none" not in browser.text("[data-name='Oldest wait'] dd")
        browser.find("#activity polyline.queued")
        browser.click("#activity label", "24 hours")
        until("the samples of a day", lambda: round(browser.js(HOURS_READ)) == 24)
        until("an axis of hours", lambda: browser.js(AXIS_MINUTES) >= 4 * 60)
        browser.until_text("70", "[data-name='Delayed jobs'] dd")

        browser.go(f"{cluster.url(0)}/jobs?text=d-MAI")
        until("a page of due jobs", lambda: len(rows(browser)) == 50 and set(rows(browser)) <= set(due))
        browser.click(".tabs a", "Later")
        until("a page of later jobs", lambda: len(rows(browser)) == 50 and set(rows(browser)) <= set(later))
        browser.click(".tabs a", "Recent")
        for text, job in (("mail order=399", due[399]), (later[0], later[0]), ("order=398", due[398])):
            browser.fill("[name=text]", text)
            until(f"the job for {text}", lambda job=job: rows(browser) == [job])

        browser.click("nav a", "Queues")
        until("the backlog on top", lambda: rows(browser)[:1] == ["send-mail"])
        assert "webhook" not in rows(browser), "an idle queue is listed"
        for _ in range(3):
            cluster.submit("archive", parameters={"seconds": "600"})
        browser.until_text("no estimate yet", "tr[data-key=archive]")
        browser.click("tr[data-key=send-mail] button", "Cancel waiting")
        browser.until_text("Include 70 jobs scheduled for later", "dialog")
        browser.shot("cancel-backlog")
        for job in due[:4]:
            cluster.call("POST", f"/jobs/{job}/cancel")
        browser.click("dialog button.danger", "Cancel 400 jobs")
        browser.until_text("396 of 400 jobs canceled", "dialog")
        assert "Skipped 4 jobs: started, finished or handled by someone else" in browser.text("dialog")
        assert cluster.call("GET", f"/jobs/{later[0]}")["status"] == "waiting"


def a_control_hits_what_it_was_aimed_at(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        cluster.call("POST", "/queues/send-mail/pause")
        aimed, above = (cluster.submit("send-mail") for _ in range(2))
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?action=send-mail&status=waiting")
        until("both jobs", lambda: rows(browser) == [above, aimed])
        place = browser.js(BUTTON_PLACE, f"tr[data-key='{aimed}'] [data-name=cancel]")
        browser.pointer("mouseMoved", place)
        newer = [cluster.submit("send-mail") for _ in range(2)]
        cluster.call("POST", f"/jobs/{above}/cancel")
        browser.find(f"tr.gone[data-key='{above}']")
        browser.shot("held-list")
        for kind in ("mousePressed", "mouseReleased"):
            browser.pointer(kind, place)
        cluster.until_status(aimed, "cancel")
        browser.pointer("mouseMoved", {"x": 0, "y": 0})
        until("the list to catch up", lambda: rows(browser) == newer[::-1] and not browser.has(".held-list"))

        submit_form(browser)
        browser.press("send-m", Keys.ENTER)
        assert browser.js("return document.activeElement.name") == "p:order"
        assert len(cluster.call("GET", "/jobs?action=send-mail")["jobs"]) == 4


def failures_show_their_variants_and_tries(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        jobs = [*send(cluster, range(12)), *send(cluster, range(12, 15), "404")]
        for job in jobs:
            cluster.until_status(job, "error")
        cause = cluster.call("GET", f"/jobs/{jobs[0]}")["cause"]
        variants = ["12 × order …: HTTP 503", "3 × order …: HTTP 404"]
        printed = cluster.launcher.cli("job", "failures", "--set", "post")
        assert all(it in printed for it in variants), printed
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/")
        browser.until_text("\n".join(variants), f"[data-key='cause {cause}']")
        browser.click(f"[data-key='cause {cause}'] button", "Dismiss all")
        browser.until_text("\n".join(variants), "dialog")
        browser.click("dialog a", "3 ×")
        until("the jobs of one variant", lambda: set(rows(browser)) == set(jobs[12:]))

        # A job that a failure has canceled is unresolved, although it has not failed itself.
        cluster.until_status(cluster.submit("archive", parameters={"seconds": "0"}), "done")
        cluster.until_status(cluster.submit("archive", parameters={"seconds": "0"}, after=jobs[:1]), "cancel")
        browser.go(f"{cluster.url(0)}/actions/archive")
        browser.until_text("1 unresolved", "[data-name=Succeeded]")
        assert "100%" not in browser.text("[data-name=Succeeded]")

        first = cluster.submit("send-mail", parameters={"order": "77"}, retries=2)
        last = cluster.call("GET", f"/jobs/{first}?wait=30s&followRetries=true")["id"]
        browser.go(f"{cluster.url(0)}/jobs?text=order%3D77")
        until("one row for three tries", lambda: rows(browser) == [last])
        assert "order 77: HTTP 503 · exit 1, retry 2 of 2" in browser.text("tbody"), browser.text("tbody")
        browser.click("tbody a")
        browser.until_text("order 77: HTTP 503", "#outcome")
        browser.until_text("order 77", ".log")
        assert len(browser.all("#tries .bar.bad")) == 3
        assert browser.js("return document.querySelector('.line').getBoundingClientRect().bottom < innerHeight")
        (cluster.work / "repaired").touch()
        cluster.until_status(cluster.call("POST", f"/jobs/{first}/retry")["id"], "done")
        browser.until_text("succeeded", "#outcome")
        browser.click(".title button", "Retry")
        browser.until_text("has succeeded", "dialog")
        assert "--again" not in browser.text("dialog")


def a_schedule_names_its_own_days_and_its_repairs(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "America/Los_Angeles"})
        cluster.call("POST", "/crons/send-mail/backfill?name=tokyo", {"from": "2021-01-04", "to": "2021-01-04"})
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons/send-mail?name=tokyo")
        browser.until_text("Jan 4 2021 02:00:00 Asia/Tokyo", "[aria-label='Not done']")
        assert "Jan 4 2021 02:00:00" in browser.text("[aria-label=History]") and "Times in Asia/Tokyo" in browser.text("main")
        browser.until_text("Failed", "[aria-label=Backfill]")
        (cluster.work / "repaired").touch()
        browser.click("[aria-label='Not done'] button", "Retry")
        browser.until_text("succeeded", "[aria-label=History]")
        browser.until_text("Resolved since", "[aria-label=Backfill]")
        assert "Failed" not in browser.text("[aria-label=Backfill]")

        browser.click(".title button", "Edit")
        browser.click("dialog summary")
        browser.click("dialog [name=paused]")
        browser.fill("dialog [name=jitter]", "1h")
        first_run = "return document.querySelector(arguments[0])?.dateTime"
        previewed = until("a delayed run", lambda: "17:00:00" not in (at := browser.js(first_run, "#preview time")) and at)
        browser.click("dialog button.primary")
        until("the previewed run", lambda: browser.js(first_run, "[aria-label='Upcoming runs'] time") == previewed)

        yesterday = datetime.datetime.now(datetime.UTC).date() - datetime.timedelta(days=1)
        cluster.call("POST", "/crons", {"action": "send-mail", "name": "tokyo", "schedule": "@daily", "ends": str(yesterday)})
        browser.until_text(f"no more runs: its last day is {yesterday}", "main")


def a_blocked_job_is_counted_where_it_is_listed(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        [later] = send(cluster, range(1), delay="20h")
        blocked = cluster.submit("archive", parameters={"seconds": "0"}, after=[later])
        browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/queues")
        browser.click("tr[data-key=archive] [data-name=later]")
        until("the blocked job", lambda: rows(browser) == [blocked])
        browser.go(f"{cluster.url(0)}/jobs?status=waiting&due=false")
        until("the count of the rows", lambda: later in (it := rows(browser)) and browser.text(".tabs [data-name=Later]") == f"Later {len(it)}")


TESTS = [
    a_blocked_job_is_counted_where_it_is_listed,
    a_backlog_comes_first_and_later_jobs_are_spared,
    a_control_hits_what_it_was_aimed_at,
    failures_show_their_variants_and_tries,
    a_schedule_names_its_own_days_and_its_repairs,
]
