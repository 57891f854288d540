"""Tests that form input is either accepted as intended or rejected with a message."""

from cluster import until


def submit_form(browser, words="Submit a job"):
    browser.click("button", words)
    browser.find("#submit-action")


def choose(browser, action):
    browser.js("const it = document.querySelector('#submit-action'); it.value = arguments[0]; it.dispatchEvent(new Event('change'))", action)
    browser.js("for (const it of document.querySelectorAll('dialog details')) it.open = true")


def refused(browser, words):
    browser.click("dialog button.primary")
    browser.until_text(words, "dialog .problem")


def the_job(cluster, browser, before="/jobs"):
    path = until("its page", lambda: browser.path().startswith("/jobs/") and browser.path() != before and browser.path())
    return cluster.call("GET", path)


def date_without_a_time_is_rejected(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["operator"])
    submit_form(browser)
    choose(browser, "noop")
    browser.find("[name=scheduledAt]").send_keys("12242030")
    refused(browser, "Not before: enter both a date and a time")
    assert browser.find("[name=scheduledAt]").get_attribute("aria-invalid") == "true"
    assert browser.path() == "/jobs", "nothing was submitted"
    browser.shot("half-a-date")
    browser.js("document.querySelector('[name=scheduledAt]').value = '2030-12-24T18:00'")
    browser.click("dialog button.primary")
    job = the_job(cluster, browser)
    assert job["scheduledAt"].startswith("2030-12-24T") and job["status"] == "waiting", job
    cluster.call("DELETE", f"/jobs/{job['id']}")
    # An incomplete filter must not be ignored, or a bulk operation would affect more jobs than intended.
    browser.go(f"{cluster.url(0)}/jobs")
    browser.click("button", "Filters")
    browser.find(".filters [name=since]").send_keys("12242030")
    browser.click("button", "All matching jobs")
    assert not browser.has("dialog"), "no filter, no bulk"


def number_with_a_thousands_separator_is_rejected(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/settings")
    before = cluster.call("GET", "/meta/settings")
    browser.find("[name=keep]").send_keys("5.000")
    browser.click("button", "Save")
    browser.until_text("only digits, like 5000", ".problem")
    assert cluster.call("GET", "/meta/settings")["jobHistoryToKeep"] == before["jobHistoryToKeep"]
    browser.fill("[name=keep]", "500000")
    browser.click("button", "Save")
    until("the setting", lambda: cluster.call("GET", "/meta/settings")["jobHistoryToKeep"] == 500000)
    cluster.call("POST", "/meta/settings", {"jobHistoryToKeep": before["jobHistoryToKeep"]})


def copying_a_job_preserves_its_parameters(cluster, browser):
    told = {"text": "one\ntwo\r\n  three ", "empty": "", "a=b": "c", "__proto__": "x"}
    job = cluster.submit("say", parameters=told)
    cluster.until_status(job, "done")
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], f"/jobs/{job}")
    submit_form(browser, "Submit a copy")
    browser.shot("one-like-it")
    browser.click("dialog button.primary")
    again = the_job(cluster, browser, f"/jobs/{job}")
    assert again["parameters"] == told, again["parameters"]


def cron_form_preserves_and_validates_parameters(cluster, browser):
    told = {"url": "https://hooks.example/x", "headers": "X-Team: build\nX-Env: test", "note": " blank ", "a=b": "c"}
    cluster.call("POST", "/crons", {"action": "noop", "schedule": "0 0 1 1 *", "parameters": told})
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons/noop")
    browser.click("button", "Edit")
    browser.fill("dialog [name=schedule]", "0 0 2 1 *")
    browser.shot("cron-with-lines")
    browser.click("dialog button.primary")
    browser.until_text("0 0 2 1 *", "[aria-label='Schedule details']")
    assert cluster.call("GET", "/crons/noop")["parameters"] == told
    browser.click("button", "Edit")
    browser.find("dialog details")
    browser.js("document.querySelector('dialog details').open = true")
    text = "url=https://hooks.example/y\nheader: X-A\ncontentType = text/plain"
    browser.js("document.querySelector('dialog [name=parameters]').value = arguments[0]", text)
    refused(browser, "“header: X-A” must be NAME=VALUE")
    assert cluster.call("GET", "/crons/noop")["parameters"] == told
    browser.js("document.querySelector('dialog [name=parameters]').value = arguments[0]", text.replace("header: X-A\n", ""))
    browser.click("dialog button.primary")
    changed = {**told, "url": "https://hooks.example/y", "contentType": "text/plain"}
    until("the change", lambda: cluster.call("GET", "/crons/noop")["parameters"] == changed)
    cluster.call("DELETE", "/crons/noop")


def replacing_a_cron_requires_confirmation(cluster, browser):
    cluster.call("POST", "/crons", {"action": "noop", "schedule": "0 0 1 1 *", "overlap": "skip"})
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons")
    browser.click("button", "New schedule")
    browser.find("dialog select[name=action]")
    browser.js("document.querySelector('dialog select[name=action]').value = 'noop'")
    browser.fill("dialog [name=schedule]", "@every 5h")
    browser.click("dialog button.primary")
    browser.until_text("already exists", ".conflict")
    browser.axe("the question before a cron is replaced")
    browser.shot("cron-replaced")
    assert cluster.call("GET", "/crons/noop")["overlap"] == "skip"
    browser.click("dialog button", "Replace it")
    until("the other cron", lambda: cluster.call("GET", "/crons/noop")["schedule"] == "@every 5h")
    cluster.call("DELETE", "/crons/noop")


def short_id_resolves_to_one_job(cluster, browser):
    jobs = [cluster.submit("noop", parameters={"batch": "short"}) for _ in range(20)]
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?text=short")
    until("them all", lambda: len(browser.all("tbody tr")) == len(jobs))
    shown = browser.js("return [...document.querySelectorAll('.id-cell code')].map((it) => it.textContent)")
    assert len(set(shown)) == len(jobs), shown
    assert all(any(job.startswith(it) for job in jobs) for it in shown), shown
    browser.go(f"{cluster.url(0)}/jobs/{shown[0].upper()}")
    whole = next(job for job in jobs if job.startswith(shown[0]))
    until("its whole address", lambda: browser.path() == f"/jobs/{whole}")
    # Without an idempotency key, IDs start with a timestamp.
    one, _other = [cluster.call("POST", "/jobs", {"action": "noop"}, has_key=False)["id"] for _ in range(2)]
    browser.go(f"{cluster.url(0)}/jobs/{one[:6]}")
    browser.until_text("which", "#main")


TESTS = [
    date_without_a_time_is_rejected,
    number_with_a_thousands_separator_is_rejected,
    copying_a_job_preserves_its_parameters,
    cron_form_preserves_and_validates_parameters,
    replacing_a_cron_requires_confirmation,
    short_id_resolves_to_one_job,
]
