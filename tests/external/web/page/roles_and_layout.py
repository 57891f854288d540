"""Tests signing in, the controls that each role gets, and the layout of all pages."""

import urllib.request

from selenium.webdriver.common.keys import Keys

from cluster import IS_LONG, until

PAGES = {"jobs": "/jobs", "queues": "/queues", "crons": "/crons", "actions": "/actions", "sets": "/sets", "workers": "/workers", "cluster": "/cluster", "settings": "/settings"}
OVERLAPS = """
    const all = [...document.querySelectorAll(".brand, .top nav, .who > *")].map((it) => [it.textContent, it.getBoundingClientRect()]);
    const overlap = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 1;
    return all.filter(([, a]) => all.some(([, b]) => a !== b && overlap(a, b))).map(([text]) => text);
"""


def keyboard_sign_in_lasts_until_token_is_revoked(cluster, browser):
    given = cluster.give("ann", "viewer")
    browser.go(f"{cluster.url(0)}/crons")
    assert browser.path() == "/login?next=/crons", browser.path()
    browser.axe("signing in")
    browser.shot("login")
    browser.press("stint_wrong", Keys.ENTER)
    browser.until_text("Invalid token format")
    browser.press(given["secret"], Keys.ENTER)
    until("the page that was asked for", lambda: browser.path() == "/crons")
    browser.until_text("ann", ".user")
    cookies = browser.driver.get_cookies()
    assert [(it["name"], it["httpOnly"], it["secure"], it["sameSite"]) for it in cookies] == [("__Host-stint", True, True, "Lax")], cookies
    # The session works on every replica, because a cookie applies to all ports of a host.
    browser.go(f"{cluster.url(1)}/")
    browser.until_text("ann", ".user")
    cluster.call("DELETE", f"/tokens/{given['token']['id']}")
    until("the page to send one away", lambda: browser.path().startswith("/login"))


def viewer_sees_no_forbidden_controls(cluster, browser):
    cluster.call("POST", "/crons", {"action": "noop", "schedule": "@every 1h"})
    declare(cluster)
    job = cluster.submit("sleep", parameters={"seconds": "300"})
    cluster.until_status(job, "running")
    for role, offered, hidden in [
        ("viewer", [], ["New action", "New set", "Edit action", "Remove", "Preview changes", "Submit a job", "All matching jobs", "Cancel", "Drain", "Capacity", "Pause", "Run now", "Edit", "New schedule", "Invite", "Make leader", "Save", "New token", "Revoke"]),
        ("operator", ["Submit a job", "All matching jobs", "Cancel", "Drain", "Capacity", "Pause", "Run now", "Edit", "New schedule"], ["New action", "Edit action", "Remove", "Preview changes", "Invite", "Make leader", "Save", "New token", "Revoke"]),
        ("admin", ["New action", "Edit action", "Remove", "Preview changes", "Submit a job", "Cancel", "Drain", "Run now", "Invite", "Make leader", "Save", "New token", "Revoke"], []),
    ]:
        browser.sign_in(cluster.url(0), cluster.secrets[role])
        seen = ""
        for place in [*PAGES.values(), f"/jobs/{job}", "/crons/noop", "/actions/greet", "/declare"]:
            if browser.path() != place:
                browser.go(cluster.url(0) + place)
            until(f"{place} to be drawn", lambda: browser.has("main h1"))
            drawn(browser, place)
            seen += browser.js("return [...document.querySelectorAll('main button')].filter((it) => it.checkVisibility()).map((it) => it.innerText).join('\\n')") + "\n"
        for words in offered:
            assert words in seen, (role, words, seen)
        for words in hidden:
            assert words not in seen.splitlines() and f"{words}…" not in seen, (role, words, seen)
        browser.click("form[action='/logout'] button")
        until("to be out", lambda: browser.path() == "/login")
    cluster.call("POST", f"/jobs/{job}/cancel")
    cluster.call("DELETE", "/crons/noop")


def declare(cluster):
    """Declares an action with a cron in a set."""
    text = """
        set = "shop"
        [actions.greet]
        description = "Greets a customer."
        tags = ["customers", "daily"]
        shell = 'echo "hello, $STINT_PARAM_NAME"'
        parameters.NAME = { default = "you", description = "Whom" }
        [[actions.greet.schedules]]
        name = "mornings"
        schedule = "0 9 * * MON-FRI"
        time_zone = "Asia/Tokyo"
    """
    cluster.call("POST", "/declarations", {"text": text})


def drawn(browser, place):
    """Waits until a page has loaded its data."""
    selector = {"/jobs": "tbody tr", "/queues": "tbody tr", "/crons": "tbody tr", "/actions": "tbody tr", "/sets": "tbody tr", "/declare": "#main .title ~ *", "/workers": ".worker", "/cluster": "tbody tr", "/settings": ".stack:not(:has(> [hidden]))"}.get(place, ".facts dd")
    browser.find(selector)


def fit(browser, name):
    """Checks that the open page is accessible and fits its window: light and dark, wide and narrow."""
    for width, dark in [(1280, False), (390, True), *([(1280, True), (390, False)] if IS_LONG else [])]:
        browser.look(width, 860, dark)
        kind = f"{name}-{width}-{'dark' if dark else 'light'}"
        browser.axe(kind)
        wide = browser.js("return document.documentElement.scrollWidth - innerWidth")
        assert wide <= 0, f"{kind} is {wide} pixels too wide"
        assert not (overlaps := browser.js(OVERLAPS)), f"the header of {kind} prints over itself: {overlaps}"
        # Reset the view, which axe may have moved.
        browser.js("scrollTo(0, 0); for (const it of document.querySelectorAll('.scroll')) it.scrollLeft = 0")
        browser.shot(kind)
    browser.look()


def pages_are_accessible_in_all_themes_and_widths(cluster, browser):
    for action, schedule in [("talk", "0 30 3 * * *"), ("noop", "*/20 * * * *")]:
        parameters = {"lines": "5"} if action == "talk" else {}
        cluster.call("POST", "/crons", {"action": action, "schedule": schedule, "timeZone": "Europe/Berlin", "parameters": parameters})
    cluster.call("POST", "/crons/noop/run")
    cluster.submit("fail", retries=1)
    cluster.submit("sleep", parameters={"seconds": "600"}, capacityMap={"scan": 1, "memory": 3})
    cluster.submit("sleep", parameters={"seconds": "600"}, capacityMap={"disk": 9})
    talk = cluster.submit("talk", parameters={"lines": "40", "pause": "0"})
    cluster.until_status(talk, "done")
    cluster.call("POST", "/queues/webhook/pause", {"reason": "the disk is full"})
    declare(cluster)
    browser.sign_in(cluster.url(0), cluster.secrets["admin"])
    pages = {**PAGES, "job": f"/jobs/{talk}", "cron": "/crons/noop", "action": "/actions/greet", "declare": "/declare"}
    for name, place in pages.items():
        if browser.path() != place:
            browser.go(cluster.url(0) + place)
        drawn(browser, place)
        if name == "job":
            browser.until_text("line 39 of talk", ".log")
        fit(browser, name)
    cluster.call("POST", "/queues/webhook/resume")


def pages_are_navigable_by_keyboard(cluster, browser):
    cluster.submit("noop")
    browser.sign_in(cluster.url(0), cluster.secrets["operator"])
    browser.find("tbody tr")
    browser.press("gc")
    until("the crons", lambda: browser.path() == "/crons")
    browser.find("main h1")
    browser.press("gj")
    until("the jobs", lambda: browser.path() == "/jobs")
    browser.find("tbody tr")
    browser.press(Keys.TAB)
    assert browser.js("return document.activeElement.className") == "skip"
    browser.press(Keys.ENTER, "/")
    assert browser.js("return document.activeElement.name") == "text"
    browser.press(Keys.ESCAPE)
    browser.js("document.activeElement.blur()")
    browser.press("n")
    browser.find("dialog[open] #submit-action")
    assert browser.js("return document.activeElement.id") == "submit-action"
    browser.axe("the form for a job")
    browser.press(Keys.ESCAPE)
    until("the form to be closed", lambda: not browser.has("dialog"))
    # Every focusable element has a visible focus indicator.
    browser.js("document.querySelector('tbody a').focus()")
    seen = browser.js("return getComputedStyle(document.activeElement).outlineStyle")
    assert seen == "solid", seen


def documents_have_a_strict_content_security_policy(cluster, _browser):
    request = urllib.request.Request(f"{cluster.url(0)}/login", headers={"Accept": "text/html"})
    with urllib.request.urlopen(request, context=cluster.context) as answer:
        policy = answer.headers["Content-Security-Policy"]
    assert policy.startswith("default-src 'none'") and "unsafe" not in policy and "*" not in policy, policy


TESTS = [
    keyboard_sign_in_lasts_until_token_is_revoked,
    viewer_sees_no_forbidden_controls,
    pages_are_accessible_in_all_themes_and_widths,
    pages_are_navigable_by_keyboard,
    documents_have_a_strict_content_security_policy,
]
