"""Tests viewing and changing jobs, workers, crons and settings."""

from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

import overview
from cluster import until


def job_list_is_live_with_filters_in_the_url(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["operator"])
    job = cluster.submit("sleep", parameters={"seconds": "300", "note": "find me"}, capacityMap={"scan": 1})
    row = f"tr[data-key='{job}']"
    browser.until_text("running", row)
    browser.fill("[name=text]", "find me")
    until("the address to say so", lambda: "text=find+me" in browser.path())
    until("one row", lambda: len(browser.all("tbody tr")) == 1)
    browser.driver.refresh()
    until("one row", lambda: len(browser.all("tbody tr")) == 1)
    assert browser.find("[name=text]").get_attribute("value") == "find me"
    browser.click(f"{row} button", "Cancel")
    browser.until_text("canceled", row)
    browser.click(f"{row} button", "Retry")
    again = until("the retry", lambda: cluster.call("GET", f"/jobs/{job}").get("retriedByID"))
    keys = lambda: browser.js("return [...document.querySelectorAll('tbody tr')].map((it) => it.dataset.key)")
    until("one row for the work", lambda: keys() == [again])
    browser.click("button", "Filters")
    browser.click("[name=tries]")
    until("both tries", lambda: keys() == [again, job])
    browser.click(".tabs a", "Canceled")
    until("the canceled one alone", lambda: keys() == [job])
    assert "status=cancel" in browser.path()
    cluster.call("POST", f"/jobs/{again}/cancel")


def jobs_are_filtered_by_action_worker_and_time(cluster, browser):
    job = cluster.submit("say", parameters={"text": "filtered"})
    cluster.submit("noop")
    cluster.until_status(job, "done")
    on = cluster.call("GET", f"/jobs/{job}")["workerID"]
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])
    browser.find("tbody tr")
    shown = lambda selector: browser.js("return [...document.querySelectorAll(arguments[0])].map((it) => it.textContent)", selector)
    browser.click("button", "Filters")
    browser.find("[name=action]").send_keys("say", Keys.ENTER)
    until("its jobs alone", lambda: set(shown("td.what b")) == {"say"} and "action=say" in browser.path())
    browser.find("[name=worker]").send_keys(on, Keys.ENTER)
    until("its worker's alone", lambda: set(shown("td.wide-only")) == {cluster.call("GET", f"/jobs/{job}")["workerHost"]} and f"worker={on}" in browser.path())
    assert browser.has(f"tr[data-key='{job}']")
    set_time = "const it = document.querySelector(`[name=${arguments[0]}]`); it.value = arguments[1]; it.dispatchEvent(new Event('change', { bubbles: true }))"
    browser.js(set_time, "since", "2099-01-01T00:00:00")
    browser.until_text("No job matches", ".under")
    assert "since=2099-01-01T00" in browser.path(), browser.path()
    overview.times_switch_to_utc(browser)
    browser.until_text("No job matches", ".under")
    browser.js(set_time, "since", "2020-01-01T00:00:00")
    until("them again", lambda: browser.has(f"tr[data-key='{job}']"))
    assert browser.find("td.when time").text[-8:] in browser.find("td.when time").get_attribute("datetime")
    browser.click("button", "Clear")
    until("all of them", lambda: len(set(shown("td.what b"))) > 1 and browser.path() == "/jobs")


def waiting_job_shows_its_wait_reason(cluster, browser):
    job = cluster.submit("noop", capacityMap={"gold": 1})
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])
    browser.until_text("no live worker has the capacity gold: 1", f"tr[data-key='{job}']")
    browser.go(f"{cluster.url(0)}/jobs/{job}")
    browser.until_text("no live worker has the capacity gold: 1", "#outcome")
    cluster.call("POST", f"/jobs/{job}/cancel")


def long_job_list_is_paged_and_sorted(cluster, browser):
    for number in range(60):
        cluster.submit("noop", parameters={"batch": "pages", "number": f"{number}th"})
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/jobs?text=pages&limit=25")
    keys = lambda: browser.js("return [...document.querySelectorAll('tbody tr')].map((it) => it.dataset.key)")
    until("a page", lambda: len(keys()) == 25)
    seen = [keys()]
    for size in (25, 10):
        browser.click(".pages button", "Older")
        until("the next page", lambda: len(keys()) == size and keys() != seen[-1])
        seen.append(keys())
    assert len(set(sum(seen, []))) == 60
    browser.driver.refresh()
    browser.until_text("page 3", ".under")
    browser.driver.back()
    until("the page before", lambda: keys() == seen[1])
    browser.driver.back()
    until("the first page", lambda: keys() == seen[0])
    numbers = browser.js("return [...document.querySelectorAll('.words')].map((it) => Number(/number=(\\d+)/.exec(it.textContent)[1]))")
    assert numbers == list(range(59, 34, -1)), f"newest first: {numbers}"
    browser.click(".pages button", "Older")
    until("the next page", lambda: keys() == seen[1])
    browser.click(".pages button", "Newest")
    until("the first page", lambda: keys() == seen[0])
    browser.click("button.sort", "Job")
    until("the rows in another order", lambda: keys() == sorted(seen[0]))
    assert "sort=id" in browser.path()
    browser.until_text("only this page is sorted by job", ".under")
    # Sorting by time applies to the whole list, and is reflected in the URL.
    browser.click("button.sort", "Scheduled")
    until("the order of the cluster again", lambda: keys() == seen[0])
    browser.click("button.sort", "Scheduled")
    oldest = list(reversed(sum(seen, [])))
    until("the oldest of all first", lambda: keys() == oldest[:25])
    assert "order=oldest" in browser.path() and "sort=" not in browser.path(), browser.path()
    browser.driver.refresh()
    until("them again", lambda: keys() == oldest[:25])
    assert browser.find("[data-name=scheduledAt]").find_element("xpath", "..").get_attribute("aria-sort") == "ascending"
    browser.click(".pages button", "Newer")
    until("the next page of them", lambda: keys() == oldest[25:50])
    browser.click(".pages button", "Oldest")
    until("the first page of them", lambda: keys() == oldest[:25])
    browser.axe("the oldest first")
    # A narrow window hides that column, so the form offers the sort order.
    browser.look(390)
    assert not browser.find("[data-name=scheduledAt]").is_displayed()
    browser.click("button", "Filters")
    order = Select(browser.find("select[name=order]"))
    assert order.first_selected_option.text == "oldest first"
    order.select_by_visible_text("newest first")
    until("the newest of all first", lambda: keys() == seen[0])
    assert "order=oldest" not in browser.path(), browser.path()
    browser.click("button.sort", "Action")
    until("the rows of the page to be sorted", lambda: "sort=action" in browser.path())
    order.select_by_visible_text("oldest first")
    until("the oldest of all first", lambda: keys() == oldest[:25])
    assert "order=oldest" in browser.path() and "sort=" not in browser.path(), browser.path()
    browser.driver.refresh()
    until("them again", lambda: keys() == oldest[:25])
    browser.shot("oldest-first-narrow")
    browser.click("button", "Filters")
    # After navigating back, the form shows the list's current filter.
    browser.click(".pages button", "Newer")
    until("the next page of them", lambda: keys() == oldest[25:50])
    Select(browser.find("select[name=order]")).select_by_visible_text("newest first")
    browser.fill("[name=text]", "59th")
    until("those of them alone", lambda: len(keys()) == 1)
    browser.driver.back()
    until("the first page of them", lambda: keys() == oldest[:25])
    form = "return ['text', 'order', 'limit'].map((name) => document.querySelector(`form [name=${name}]`).value)"
    assert browser.js(form) == ["pages", "oldest", "25"], browser.js(form)


def all_jobs_are_counted_by_status(cluster, browser):
    """Checks the page's counts against a scan of all jobs."""

    def counted():
        found, place = {}, ""
        while True:
            page = cluster.call("GET", f"/jobs?withoutNotifications=true&limit=1000{place}")
            for job in page["jobs"]:
                found[job["status"]] = found.get(job["status"], 0) + 1
            if "next" not in page:
                return found
            place = f"&after={page['next']}"

    names = {"done": "succeeded", "error": "failed", "cancel": "canceled"}
    for _ in range(3):
        cluster.submit("fail")
        cluster.submit("noop")
    jobs = cluster.submit("noop", capacityMap={"gold": 1})
    cluster.call("POST", f"/jobs/{jobs}/cancel")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])

    def agrees():
        found, text = counted(), browser.text(".counts")
        return all(f"{found[status]:,} {name}" in text for status, name in names.items()) or None

    until("the page to say how many there are", agrees)
    # Some jobs may start or finish in between.
    said = lambda: {status: count for status, count in cluster.call("GET", "/statistics")["jobs"].items() if count}
    until("the API to say the same", lambda: said() == counted() or None)


def submit_form_uses_declared_parameters(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["operator"])
    browser.click("button", "Submit a job")
    browser.find("#submit-action")
    browser.js("const it = document.querySelector('#submit-action'); it.value = 'talk'; it.dispatchEvent(new Event('change'))")
    browser.find("select[name='p:pause']")
    browser.fill("[name='p:lines']", "0")
    browser.click("dialog button.primary", "Submit")
    browser.until_text("lines: ", "dialog .problem")
    assert browser.find("[name='p:lines']").get_attribute("aria-invalid") == "true"
    browser.shot("submit-refused")
    browser.fill("[name='p:lines']", "12")
    browser.js("document.querySelector(\"[name='p:pause']\").value = '0'")
    browser.click("dialog button.primary", "Submit")
    until("the job", lambda: browser.path().startswith("/jobs/"))
    browser.until_text("succeeded", ".title")
    browser.until_text("line 11 of talk", ".log")
    first = browser.path()
    browser.click(".title button", "Submit a copy")
    assert browser.find("[name='p:lines']").get_attribute("value") == "12"
    browser.js("document.querySelector('dialog details').open = true")
    browser.fill("dialog [name=priority]", "80")
    browser.click("dialog button.primary", "Submit")
    until("the other job", lambda: browser.path() != first and browser.has(".facts dd"))
    browser.click(".title button", "Submit a copy")
    assert browser.find("dialog [name=priority]").get_attribute("value") == "80"


def job_page_shows_attempts_parent_and_retries(cluster, browser):
    job = cluster.submit("fail", retries=1)
    cluster.until_status(job, "error")
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], f"/jobs/{job}")
    browser.until_text("exit 3")
    browser.until_text("this cannot work", ".log")
    browser.until_text("try 1 of 2", "#outcome")
    assert browser.has(".rail .bar.bad")
    link = browser.js("return document.querySelector('[data-name=latest]').pathname")
    browser.go(cluster.url(0) + link)
    browser.until_text("Retry of", ".facts")
    browser.click(".title button", "Delete")
    browser.click("dialog button.danger", "Delete")
    until("the list", lambda: browser.path() == "/jobs")
    assert cluster.call("GET", f"/jobs/{link.split('/')[2]}")["status"] == "deleted"


def bulk_operation_shows_a_count_first(cluster, browser):
    jobs = [cluster.submit("sleep", parameters={"seconds": "300", "batch": "bulk"}, capacityMap={"gold": 1}) for _ in range(30)]
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?text=bulk")
    browser.find("tbody tr")
    browser.click("button", "All matching jobs")
    browser.until_text("30 unfinished jobs", "dialog")
    assert cluster.call("GET", f"/jobs/{jobs[0]}")["status"] == "waiting", "nothing is done yet"
    browser.axe("the dialog of a bulk")
    browser.shot("bulk")
    browser.click("dialog button.danger", "Cancel 30")
    browser.until_text("30 jobs canceled", "dialog")
    for job in jobs:
        assert cluster.call("GET", f"/jobs/{job}")["status"] == "cancel"


def workers_can_be_inspected_drained_and_resumed(cluster, browser):
    worker = cluster.call("GET", "/workers")["workers"][0]["id"]
    job = cluster.submit("sleep", parameters={"seconds": "300"}, capacityMap={"scan": 2, "memory": 4})
    cluster.until_status(job, "running")
    on = cluster.call("GET", f"/jobs/{job}")["workerID"]
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/workers")
    holder = f"[id='{on}']"
    browser.until_text("2 of 2", holder)
    browser.until_text("4 of 4", holder)
    browser.until_text("lease expires in", holder)
    browser.until_text(job[:13], holder)
    card = f"[id='{worker}']"
    browser.click(f"{card} button", "Drain")
    browser.click("dialog button.primary", "Drain")
    browser.until_text("draining", card)
    browser.click(f"{card} button", "Resume")
    browser.until_text("live", card)
    browser.click(f"{card} button", "Capacity")
    browser.fill("dialog [name=capacity]", "scan")
    browser.click("dialog button.primary", "Save")
    browser.until_text("expected NAME=NUMBER", "dialog")
    browser.fill("dialog [name=capacity]", "scan=2, memory=4, disk=7")
    browser.click("dialog button.primary", "Save")
    browser.until_text("of 7", card)
    cluster.call("POST", f"/workers/{worker}/capacity", {"capacityMap": {"scan": 2, "memory": 4}})
    browser.click("nav a", "Queues")
    browser.click("button", "idle queues")
    browser.click("tr[data-key=flood] button", "Pause")
    browser.fill("dialog [name=reason]", "no room")
    browser.click("dialog button.primary", "Pause")
    browser.until_text("by operator: no room", "tr[data-key=flood]")
    browser.click("tr[data-key=flood] button", "Resume")
    browser.until_text("Pause", "tr[data-key=flood] .acts")
    cluster.call("POST", f"/jobs/{job}/cancel")


def cron_can_be_created_paused_and_run(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons")
    browser.click("button", "New schedule")
    browser.find("dialog select[name=action]")
    browser.js("document.querySelector('dialog select[name=action]').value = 'noop'")
    browser.fill("dialog [name=schedule]", "99 * * * *")
    browser.until_text("99", "#preview .problem")
    browser.shot("cron-refused")
    browser.fill("dialog [name=schedule]", "@every 2s")
    until("ten ticks", lambda: len(browser.all("#preview li")) == 10)
    browser.axe("the form for a cron")
    has_one = any(it["action"] == "noop" for it in cluster.call("GET", "/crons")["crons"])
    browser.click("dialog button.primary")
    if has_one:
        browser.click("button", "Replace it")
    row = "tr[data-key=noop]"
    until("its row", lambda: browser.has(row) and browser.has(".strip a[href='/crons/noop']"))
    until("a tick", lambda: cluster.call("GET", "/crons/noop")["fired"] > 0)
    browser.click(f"{row} button", "Pause")
    browser.until_text("paused", row)
    browser.click(f"{row} button", "Resume")
    until("to be resumed", lambda: "paused" not in browser.text(row))
    before = len(cluster.call("GET", "/jobs?action=noop&limit=1000")["jobs"])
    browser.click(f"{row} button", "Run now")
    until("one more", lambda: len(cluster.call("GET", "/jobs?action=noop&limit=1000")["jobs"]) > before)
    browser.go(f"{cluster.url(0)}/crons/noop")
    browser.find("tbody tr a[href^='/jobs/']")
    cluster.call("DELETE", "/crons/noop")


def cron_page_shows_run_history_and_allows_edits(cluster, browser):
    cron = {"action": "sleep", "schedule": "@every 2s", "overlap": "skip", "parameters": {"seconds": "300"}}
    made = cluster.call("POST", "/crons", cron)
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons/sleep")
    browser.until_text("the previous job was unfinished", "main tbody:has(tr)")
    browser.until_text("the next is skipped", "[aria-label='Schedule details']")
    browser.axe("the history of a cron")
    browser.shot("cron-history")
    browser.click(".title button", "Edit")
    browser.fill("dialog [name=schedule]", "0 0 4 31 2 *")
    until("it to be called what it is", lambda: browser.find("dialog [name=schedule]").get_attribute("aria-invalid") == "true")
    browser.fill("dialog [name=schedule]", "@every 3h")
    until("ten ticks", lambda: len(browser.all("#preview li")) == 10)
    browser.click("dialog button.primary")
    browser.until_text("@every 3h", "[aria-label='Schedule details']")
    browser.click(".title button", "Delete")
    browser.click("dialog button.danger", "Delete")
    until("the list of crons", lambda: browser.path() == "/crons")
    for job in cluster.call("GET", f"/jobs?cron={made['id']}&running=true")["jobs"]:
        cluster.call("POST", f"/jobs/{job['id']}/cancel")


def crons_of_one_action_are_distinguished_by_name(cluster, browser):
    cluster.call("POST", "/crons", {"action": "noop", "schedule": "0 0 1 1 *"})
    cluster.call("POST", "/crons", {"action": "noop", "schedule": "0 0 2 1 *", "name": "weekly"})
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons")
    row = "tr[data-key='noop weekly']"
    browser.until_text("0 0 2 1 *", row)
    browser.click(f"{row} button", "Pause")
    browser.until_text("paused", row)
    assert not cluster.call("GET", "/crons/noop")["isPaused"]
    browser.go(f"{cluster.url(0)}/crons/noop?name=weekly")
    browser.until_text("0 0 2 1 *", "[aria-label='Schedule details']")
    browser.click(".title button", "Delete")
    browser.click("dialog button.danger", "Delete")
    until("the list of crons", lambda: browser.path() == "/crons")
    left = [it for it in cluster.call("GET", "/crons?all=true")["crons"] if it["action"] == "noop"]
    assert [it["schedule"] for it in left] == ["0 0 1 1 *"], left
    cluster.call("DELETE", "/crons/noop")


def admin_manages_retention_tokens_and_audit_log(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/settings")
    browser.find("#retention-title")
    browser.fill("[name=age]", "nonsense")
    browser.click("button", "Save")
    browser.until_text("Maximum age: expected", ".problem")
    browser.fill("[name=age]", "720h")
    browser.click("button", "Save")
    until("the setting", lambda: cluster.call("GET", "/meta/settings")["jobHistoryMaxAge"] == "720h")
    browser.click("button", "New token")
    browser.fill("dialog [name=user]", "carol")
    browser.click("dialog button.primary")
    secret = until("the secret", lambda: browser.text(".secret"))
    assert secret.startswith("stint_"), secret
    assert cluster.call("GET", "/jobs", token=secret) is not None
    browser.click("dialog button", "✕")
    browser.click("button[aria-label$='of carol']")
    browser.click("dialog button.danger")
    until("it to be gone", lambda: not browser.has("button[aria-label$='of carol']"))
    browser.until_text("Create token", ".audit")
    browser.until_text("Revoke token", ".audit")
    # A change by another client appears by itself, and its long name leaves the result in view.
    name = "a" * 64
    cluster.call("POST", "/declarations", {"text": f'set = "{name}"\n' + "".join(f'actions.{name}{n}.shell = "true"\n' for n in range(6))})
    browser.until_text(name, ".audit")
    assert browser.js("const it = document.querySelector('.audit').parentElement; return it.scrollWidth <= it.clientWidth")
    cluster.call("POST", "/declarations", {"text": f'set = "{name}"', "prune": True})
    browser.fill("[aria-label='Filter the audit log'] [name=user]", "nobody")
    browser.click("button", "Search")
    browser.until_text("No record matches", "#main")


TESTS = [
    job_list_is_live_with_filters_in_the_url,
    jobs_are_filtered_by_action_worker_and_time,
    waiting_job_shows_its_wait_reason,
    long_job_list_is_paged_and_sorted,
    all_jobs_are_counted_by_status,
    submit_form_uses_declared_parameters,
    job_page_shows_attempts_parent_and_retries,
    bulk_operation_shows_a_count_first,
    workers_can_be_inspected_drained_and_resumed,
    cron_can_be_created_paused_and_run,
    cron_page_shows_run_history_and_allows_edits,
    crons_of_one_action_are_distinguished_by_name,
    admin_manages_retention_tokens_and_audit_log,
]
