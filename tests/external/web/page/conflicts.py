"""Tests that no form overwrites what a second client has changed while it was open."""

from collections.abc import Callable

from browser import Browser
from cluster import Cluster, until
from declarations import write, written

NEVER = "0 0 29 2 *"


def save_twice(browser: Browser, theirs: str, is_kept: Callable[[], bool], is_saved: Callable[[], bool]) -> None:
    """Saves the open form. The other change must stay until the user has seen it and overwrites it."""
    browser.click("form button.primary")
    browser.until_text(theirs, ".conflict")
    assert "Nothing was saved" in browser.text(".conflict") and is_kept()
    browser.click(".choices button:last-child")
    until("the edit to be saved", is_saved)


def edit_a_schedule(cluster: Cluster, browser: Browser) -> None:
    cron = {"action": "noop", "name": "shared", "schedule": NEVER}

    def stored() -> list[str]:
        return [it["schedule"] for it in cluster.call("GET", "/crons?all=true&text=shared")["crons"]]

    cluster.call("POST", "/crons", cron)
    browser.go(f"{cluster.url(0)}/crons/noop?name=shared")
    browser.click(".title button", "Edit")
    browser.fill("dialog [name=schedule]", "@yearly")
    cluster.call("POST", "/crons", {**cron, "schedule": "@monthly"}, at=1)
    save_twice(browser, '+ schedule = "@monthly"', lambda: stored() == ["@monthly"], lambda: stored() == ["@yearly"])

    browser.until_text("@yearly", ".facts")
    browser.click(".title button", "Edit")
    browser.find("dialog [name=schedule]")
    cluster.call("DELETE", "/crons/noop?name=shared", at=1)
    browser.click("dialog button.primary")
    browser.until_text("someone has deleted this schedule", ".conflict")
    browser.axe("a conflict")
    browser.shot("conflict")
    browser.click(".choices button", "Discard my edit")
    until("the form to close", lambda: not browser.has("dialog"))
    assert not stored()


def edit_the_retention(cluster: Cluster, browser: Browser) -> None:
    def age() -> str:
        return str(cluster.call("GET", "/meta/settings")["jobHistoryMaxAge"])

    browser.go(f"{cluster.url(0)}/settings")
    browser.fill("[name=age]", "900h")
    cluster.call("POST", "/meta/settings", {"jobHistoryMaxAge": "800h"}, at=1)
    save_twice(browser, "+ Maximum age: 800h", lambda: age() == "800h", lambda: age() == "900h")


def edit_a_capacity(cluster: Cluster, browser: Browser) -> None:
    worker = cluster.call("GET", "/workers")["workers"][0]

    def amounts() -> dict[str, int]:
        return dict(cluster.call("GET", f"/workers?id={worker['id']}")["workers"][0]["capacityMap"])

    browser.go(f"{cluster.url(0)}/workers?id={worker['id']}")
    browser.click("button", "Capacity")
    cluster.call("POST", f"/workers/{worker['id']}/capacity", {"capacityMap": {"tapes": 1}}, at=1)
    save_twice(browser, "+ tapes=1", lambda: amounts() == {"tapes": 1}, lambda: amounts() == worker["capacityMap"])


def edit_a_job(cluster: Cluster, browser: Browser) -> None:
    job = cluster.submit("fail", parameters={"to": "ann"}, scheduledAt="2099-01-01T00:00:00Z")

    def latest(field: str) -> str:
        return str(cluster.call("GET", f"/jobs/{job}?followRetries=true")[field])

    browser.go(f"{cluster.url(0)}/jobs/{job}")
    browser.click(".title button", "Reschedule")
    browser.js("document.querySelector('dialog [name=scheduledAt]').value = '2097-06-15T12:00'")
    cluster.call("POST", f"/jobs/{job}/retry", {"scheduledAt": "2098-06-15T12:00:00Z"}, at=1)
    save_twice(browser, "2098", lambda: "2098" in latest("scheduledAt"), lambda: "2097" in latest("scheduledAt"))

    browser.until_text("2097", "#outcome")
    browser.click(".title button", "Edit parameters")
    browser.fill("dialog textarea", "bob")
    cluster.call("POST", f"/jobs/{job}/retry", {"parameters": {"to": "cat"}}, at=1)
    save_twice(browser, '+ to = "cat"', lambda: "cat" in latest("parameters"), lambda: "bob" in latest("parameters"))

    browser.click(".title button", "Run now")
    browser.click(".title button", "Edit and retry")
    browser.fill("dialog textarea", "dan")
    theirs = cluster.call("POST", f"/jobs/{job}/retry", {"parameters": {"to": "eve"}}, at=1)["id"]
    cluster.until_status(theirs, "error")
    save_twice(browser, '+ to = "eve"', lambda: latest("id") == theirs, lambda: "dan" in latest("parameters"))
    browser.until_text("try 3 of 3", "#outcome")

    browser.click(".title button", "Edit and retry")
    browser.find("dialog textarea")
    dismissed = latest("id")
    cluster.call("POST", f"/jobs/{dismissed}/dismiss", at=1)
    save_twice(browser, "failed, dismissed", lambda: latest("id") == dismissed, lambda: latest("id") != dismissed)
    browser.until_text("try 4 of 4", "#outcome")


def edit_a_set(cluster: Cluster, browser: Browser) -> None:
    def text(name: str) -> str:
        return str(cluster.call("GET", f"/declarations?set={name}")["text"])

    for name in ("mine", "other"):
        cluster.call("POST", "/declarations", {"text": f'set = "{name}"\nactions.{name}-job.shell = "echo one"'})
    browser.go(f"{cluster.url(0)}/declare?set=mine")
    original = written(browser)
    for wrong in ('set = "other"', "[sets.other]"):
        write(browser, wrong)
        browser.click("button", "Preview changes")
        browser.until_text("changes only the set mine, and not other", "#problems")
    assert "other-job" in text("other")

    write(browser, original.replace("echo one", "echo two"))
    cluster.call("POST", "/declarations", {"text": 'set = "mine"', "prune": True}, at=1)
    browser.click("button", "Preview changes")
    browser.until_text("- [actions.mine-job]", ".conflict")
    browser.until_text("r2", "#revisions")
    browser.click(".choices button", "Discard my edit")
    until("the emptied set", lambda: "mine-job" not in written(browser))

    browser.click("nav a", "Sets")
    browser.until_text("no actions", "tr[data-key=mine]")
    browser.click("tr[data-key=mine] a", "Revisions")
    browser.click("#revisions button", "Roll back to r1")
    browser.click("dialog button.danger", "Roll back")
    until("the set to be back", lambda: text("mine") == original)
    for name in ("mine", "other"):
        cluster.call("POST", "/declarations", {"text": f'set = "{name}"', "prune": True})


def no_form_overwrites_a_newer_change(cluster: Cluster, browser: Browser) -> None:
    browser.sign_in(cluster.url(0), cluster.secrets["admin"])
    for edit in (edit_a_schedule, edit_the_retention, edit_a_capacity, edit_a_job, edit_a_set):
        edit(cluster, browser)


TESTS = [no_form_overwrites_a_newer_change]
