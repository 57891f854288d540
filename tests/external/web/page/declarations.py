"""Tests editing declarations on the page, and the preview of their next runs."""

import re
from datetime import datetime
from zoneinfo import ZoneInfo

from cluster import until
from roles_and_layout import declare, fit

NIGHTLY = """
set = "page"
[actions.nightly]
description = "<b>Dumps</b> the shop."
shell = 'echo "dumped <i>$STINT_PARAM_WHAT</i>"'
parameters.WHAT = { default = "orders" }
[[actions.nightly.schedules]]
schedule = "30 2 * * *"
time_zone = "America/New_York"
"""
WEEKLY = """
[[actions.nightly.schedules]]
name = "weekly"
schedule = "@weekly"
"""


def write(browser, text):
    """Replaces the editor's text."""
    script = "const it = document.querySelector('.editor textarea'); it.value = arguments[0]; it.dispatchEvent(new Event('input', { bubbles: true }))"
    browser.find(".editor textarea")
    browser.js(script, text)


def written(browser):
    return until("a text", lambda: browser.js("return document.querySelector('.editor textarea')?.value"))


def exported(cluster, query=""):
    return cluster.call("GET", f"/declarations{query}")["text"]


def declaring_an_action_shows_a_diff_first(cluster, browser):
    before = exported(cluster)
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/actions")
    browser.find("tbody tr")
    browser.press("n")
    assert "[actions.hello]" in written(browser), "there is an example to begin with"
    write(browser, NIGHTLY)
    browser.click("button", "Preview changes")
    browser.until_text("+ action nightly", ".diffs")
    browser.until_text('+ time_zone = "America/New_York"', ".diffs")
    browser.until_text("2 added", "[aria-label='Planned changes']")
    browser.axe("what would change")
    browser.shot("declare-differences")
    assert exported(cluster) == before, "nothing is done yet"
    # The preview applies only to the text that it was made for.
    write(browser, NIGHTLY.replace("30 2", "45 2"))
    assert not browser.has(".diffs")
    browser.click("button", "Preview changes")
    browser.until_text("45 2 * * *", ".diffs")
    browser.click("button", "Apply")
    until("its page", lambda: browser.path() == "/actions/nightly")
    browser.until_text("set page", "[aria-label='Action details']")
    browser.until_text("<b>Dumps</b> the shop.", "[aria-label='Action details']")
    browser.until_text("shell = ", "#main .text")
    browser.until_text("America/New_York", "[aria-label='Table of schedules']")

    browser.click(".title button", "Edit action")
    text = written(browser)
    assert 'schedule = "45 2 * * *"' in text and "hello" not in text, text
    browser.click("button", "Preview changes")
    browser.until_text("nothing would change", "#main")
    # Declarations that are removed from the text are pruned.
    write(browser, text[: text.index("[[actions.nightly.schedules]]")].replace("orders", "bills"))
    browser.click("button", "Preview changes")
    browser.until_text("- schedule of nightly", ".diffs")
    browser.until_text("~ action nightly", ".diffs")
    # A concurrent change by someone else is shown.
    cluster.call("POST", "/declarations", {"text": text + WEEKLY})
    browser.click("button", "Apply")
    browser.until_text("Nothing was saved", "#main")
    browser.until_text('+ name = "weekly"', ".diffs")
    browser.click("button", "Preview undoing their change")
    browser.until_text("- schedule weekly of nightly", ".diffs")
    assert "bills" not in exported(cluster)
    browser.click("button", "Apply")
    until("its page", lambda: browser.path() == "/actions/nightly")
    browser.until_text("only runs when a job is submitted", "#main")
    assert "bills" in exported(cluster, "?action=nightly")

    browser.click(".title button", "Remove")
    browser.until_text("- action nightly", "dialog .diffs")
    browser.click("dialog button", "Go back")
    until("the dialog to go", lambda: not browser.has("dialog"))
    assert "nightly" in exported(cluster), "nothing is done yet"
    browser.click(".title button", "Remove")
    browser.find("dialog .diffs")
    cluster.call("POST", "/declarations", {"text": text + WEEKLY})
    browser.click("dialog button.danger", "Remove")
    browser.until_text("- schedule weekly of nightly", "dialog .diffs")
    browser.click("dialog button.danger", "Remove")
    until("the list", lambda: browser.path() == "/actions")
    assert exported(cluster) == before


def declaration_errors_show_line_numbers(cluster, browser):
    before = exported(cluster)
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/declare")
    write(browser, "[actions.a]\ncomand = ['a']\nshell = 'a'\n[[actions.a.schedules]]\nschedule = '<b>soon</b>'\n")
    browser.click("button", "Preview changes")
    browser.until_text('unknown key "comand"', "#problems")
    browser.until_text("actions.a.schedules", "#problems")
    marked = browser.js("return [...document.querySelector('.copy').children].flatMap((it, at) => (it.querySelector('.wrong') ? [at + 1] : []))")
    assert marked == [2, 5], marked
    assert 'unknown key "comand"' in browser.text(".copy .has-error")
    browser.until_text("'a'", ".copy .is-string")
    assert browser.find(".editor textarea").get_attribute("aria-invalid") == "true"
    browser.axe("what is wrong in a text")
    browser.shot("declare-wrong")
    browser.click("#problems button", "Line 5")
    script = "const it = document.activeElement; return it.value.slice(it.selectionStart, it.selectionEnd)"
    chosen = browser.js(script)
    assert chosen == "'<b>soon</b>'", chosen
    # Fix the error at the caret, using only the keyboard.
    browser.press("'@daily'")
    # The text is checked without a request to do so.
    browser.until_text('Line 2', "#problems")
    until("the other mistake alone", lambda: len(browser.all("#problems li")) == 1)
    assert exported(cluster) == before


def action_and_cron_lists_show_origins_and_links(cluster, browser):
    declare(cluster)
    cluster.call("POST", "/crons", {"action": "greet", "name": "by-hand", "schedule": "@yearly"})
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/actions")
    browser.until_text("set shop", "tr[data-key=greet]")
    browser.until_text("worker config", "tr[data-key=talk]")
    browser.until_text("built in", "tr[data-key=noop]")
    browser.fill("[type=search]", "gree")
    until("it alone", lambda: len(browser.all("tbody tr")) == 1 and browser.path() == "/actions?text=gree")
    browser.click("tr[data-key=greet] a", "mornings")
    until("the cron", lambda: browser.path() == "/crons/greet?name=mornings")
    browser.until_text("set shop", "[aria-label='Schedule details']")
    browser.click("[aria-label='Schedule details'] a", "greet")
    until("its action", lambda: browser.path() == "/actions/greet")
    browser.until_text("manual", "tr[data-key='greet by-hand']")
    assert not browser.has("#main .text"), "what it runs is for administrators"
    browser.go(f"{cluster.url(0)}/crons?text=by-ha")
    browser.until_text("manual", "tr[data-key='greet by-hand']")
    assert len(browser.all("tbody tr")) == 1
    browser.click("td a", "view action")
    until("its action", lambda: browser.path() == "/actions/greet")
    cluster.call("DELETE", "/crons/greet?name=by-hand")


def cron_shows_last_outcome_and_next_run_in_its_zone(cluster, browser):
    zone = "Asia/Kolkata"
    cluster.call("POST", "/crons", {"action": "false", "schedule": "* * * * * *", "timeZone": zone})
    until("a job of it that has failed", lambda: cluster.call("GET", "/crons/false").get("lastJobStatus") == "error")
    # From here on it runs once a day.
    cluster.call("POST", "/crons", {"action": "false", "schedule": "0 30 9 * * *", "timeZone": zone})
    ended = lambda: (cron := cluster.call("GET", "/crons/false")).get("lastJobStatus") == "error" and cron["lastJobID"]
    job = until("its last job to be over", ended)
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/crons")
    row = "tr[data-key=false]"
    browser.until_text("failed", row)
    browser.until_text("09:30:00", row)
    browser.until_text(zone, row)
    browser.go(f"{cluster.url(0)}/crons/false")
    ticks = "[aria-label='Upcoming runs']"
    browser.until_text(f"Times in {zone}", ticks)
    shown = browser.js("return [...document.querySelectorAll(arguments[0])].map((it) => [it.dateTime, it.textContent])", f"{ticks} time")
    assert len(shown) == 5, shown
    for instant, words in shown:
        there = datetime.fromisoformat(instant).astimezone(ZoneInfo(zone))
        assert re.fullmatch(there.strftime(f"%a %b {there.day}( %Y)? 09:30:00"), words), (instant, words)
    browser.click(".title a", "failed")
    until("its last job", lambda: browser.path() == f"/jobs/{job}")
    cluster.call("DELETE", "/crons/false")


def cron_form_previews_changes(cluster, browser):
    declare(cluster)
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons/greet?name=mornings")
    browser.click(".title button", "Edit")
    browser.until_text("declared in the set shop", "dialog")
    browser.until_text("No changes", "#changes")
    browser.fill("dialog [name=timeZone]", "Europe/Berlin")
    browser.click("dialog [name=paused]")
    browser.until_text('- time_zone = "Asia/Tokyo"', "#changes")
    browser.until_text('+ time_zone = "Europe/Berlin"', "#changes")
    browser.until_text("+ paused = true", "#changes")
    browser.until_text("Times in Europe/Berlin", "#preview")
    ticks = "return [...document.querySelectorAll('#preview time')].map((it) => it.dateTime)"
    before = browser.js(ticks)
    cluster.call("POST", "/declarations", {"text": f'set = "days"\n[calendars.closed]\ndates = ["{before[2][:10]}"]'})
    browser.click("dialog summary")
    browser.fill("dialog [name=except]", "close")
    browser.until_text("a declared calendar", "#preview")
    browser.press("d")
    until("that day to be left out", lambda: before[3] in (now := browser.js(ticks)) and before[2] not in now)
    browser.axe("the form of a cron that changes")
    browser.shot("cron-changes")
    browser.click("dialog button.primary", "Save")
    browser.until_text("paused", ".title")
    cron = cluster.call("GET", "/crons/greet?name=mornings")
    assert cron["isPaused"] and cron["timeZone"] == "Europe/Berlin" and cron["set"] == "shop", cron


def a_set_shows_conflicts_and_rolls_back(cluster, browser):
    first = NIGHTLY.replace('"page"', '"undo"') + 'notify = { failure = "echo" }\n[notifiers.echo]\naction = "noop"\n'
    first += '[actions.flow.steps.only]\nshell = "true"\n'
    cluster.call("POST", "/declarations", {"text": first})
    original = exported(cluster, "?set=undo")
    try:
        browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/crons/nightly")
        browser.click(".title button", "Edit")
        browser.click("dialog button.primary", "Save")
        until("the form to close", lambda: not browser.has("dialog"))
        assert (now := exported(cluster, "?set=undo")) == original, (now, original)
        browser.go(f"{cluster.url(0)}/actions/flow.only")
        browser.until_text("Step of", "[aria-label='Action details']")
        assert "Remove" not in browser.text(".title")
        browser.go(f"{cluster.url(0)}/actions/nightly")
        browser.click("a", "all revisions")
        text = written(browser)
        cluster.call("POST", "/declarations", {"text": first + '[actions.theirs]\nshell = "true"\n'})
        write(browser, text.replace("orders", "bills"))
        browser.click("button", "Preview changes")
        browser.until_text("+ [actions.theirs]", ".diffs")
        assert "Apply" not in browser.text("main form")
        browser.shot("set-conflict")
        browser.click("button", "Discard my edit")
        until("their text", lambda: "theirs" in written(browser) and "bills" not in written(browser))
        browser.click("#revisions summary", "r2")
        browser.until_text("+ action theirs", "#revisions .diffs")
        browser.js("document.querySelector('#revisions').scrollIntoView()")
        fit(browser, "revisions")
        browser.click("#revisions button", "Roll back to r1")
        browser.until_text("- action theirs", "dialog .diffs")
        assert "theirs" in exported(cluster, "?set=undo"), "nothing is done yet"
        browser.click_twice("dialog button.danger", "Roll back")
        browser.until_text("rollback to r1", "#revisions")
        assert (now := exported(cluster, "?set=undo")) == original, (now, original)
        assert len(cluster.call("GET", "/revisions?set=undo")["revisions"]) == 3
    finally:
        cluster.call("POST", "/declarations", {"text": 'set = "undo"', "prune": True})


TESTS = [
    a_set_shows_conflicts_and_rolls_back,
    declaring_an_action_shows_a_diff_first,
    declaration_errors_show_line_numbers,
    action_and_cron_lists_show_origins_and_links,
    cron_shows_last_outcome_and_next_run_in_its_zone,
    cron_form_previews_changes,
]
