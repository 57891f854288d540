"""Tests that a click or a search reaches only what the user meant, and that the page says so in its own words."""

import time

from answers import BUTTON_PLACE, post_office, rows, send
from browser import Browser
from cluster import Cluster, until
from declarations import write

IGNORED = "Nothing was done"
# Notes when the text of a selector first has some words.
WATCH = """
    const [selector, words] = arguments;
    window.changedAt = undefined;
    new MutationObserver(() => {
        if (document.querySelector(selector)?.textContent.includes(words)) window.changedAt ??= Date.now() / 1000;
    }).observe(document.body, { subtree: true, childList: true });
"""


def point_at(browser: Browser, selector: str) -> dict[str, float]:
    def aim() -> dict[str, float] | None:
        place: dict[str, float] = browser.js(BUTTON_PLACE, selector)
        browser.pointer("mouseMoved", place)
        return place if is_at(browser, selector, place) else None

    return dict(until(f"the pointer on {selector}", aim))


def is_at(browser: Browser, selector: str, place: dict[str, float]) -> bool:
    script = "return Boolean(document.elementFromPoint(arguments[1].x, arguments[1].y).closest(arguments[0]))"
    return bool(browser.js(script, selector, place))


def just_after_the_change(browser: Browser) -> float:
    """Returns the time for an event, which a busy machine then cannot delay."""
    return float(until("the button to change", lambda: browser.js("return window.changedAt"))) + 0.01


def click(browser: Browser, place: dict[str, float], at: float) -> None:
    for kind in ("mousePressed", "mouseReleased"):
        browser.pointer(kind, {**place, "timestamp": at})


def a_button_that_replaces_another_ignores_its_click(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        [job] = send(cluster, range(1), delay="20h")
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?action=send-mail&since=2020-01-01T00:00:00")
        place = point_at(browser, "tbody [data-name=cancel]")
        browser.js(WATCH, "tbody .acts", "Retry")
        cluster.call("POST", f"/jobs/{job}/cancel")
        click(browser, place, just_after_the_change(browser))
        browser.until_text(IGNORED, "#toasts")
        assert not cluster.call("GET", f"/jobs/{job}").get("retriedByID")

        button = "tr[data-key=send-mail] [data-name=do]"
        browser.go(f"{cluster.url(0)}/queues?text=send-mail")
        place = point_at(browser, button)
        browser.js("document.querySelector(arguments[0]).focus()", button)
        browser.js(WATCH, button, "Resume")
        cluster.call("POST", "/queues/send-mail/pause")
        at = just_after_the_change(browser)
        click(browser, place, at)
        enter = {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13, "timestamp": at}
        browser.driver.execute_cdp_cmd("Input.dispatchKeyEvent", {"type": "keyDown", "text": "\r", **enter})
        until("both to be ignored", lambda: browser.text("#toasts").count(IGNORED) == 2)
        assert browser.text(button) == "Resume"
        time.sleep(max(0, at + 1.6 - time.time()))
        click(browser, point_at(browser, button), time.time())
        browser.until_text("Pause", button)


def a_list_stays_when_a_section_above_it_grows(cluster: Cluster, browser: Browser) -> None:
    text = 'set = "grow"\nchecks.grow.expect_every = "1000h"\n'
    cluster.call("POST", "/declarations", {"text": text + 'notifiers.grow.action = "noop"'})
    try:
        browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/alarms")
        button = "tr[data-key=grow] [data-name=url]"
        place = point_at(browser, button)
        more = "".join(f'notifiers.grow{it}.action = "noop"\n' for it in ("", 2, 3))
        cluster.call("POST", "/declarations", {"text": text + more})
        browser.find("tr[data-key=grow3]")
        assert is_at(browser, button, place)
        click(browser, place, time.time())
        browser.until_text("URL for grow", "dialog")
    finally:
        cluster.call("POST", "/declarations", {"text": 'set = "grow"', "prune": True})


def a_search_matches_whole_parameters(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        wanted, *_ = (
            cluster.submit("send-mail", parameters=it, delay="20h")
            for it in [{"order": "7"}, {"order": "70"}, {"order": "7 8"}, {"status": "reorder=7"}]
        )
        browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/jobs?set=post&text=Order%3D7")
        browser.until_text("Only jobs that are scheduled for later match.", ".under")
        browser.click(".under a", "scheduled for later")
        until("one job", lambda: rows(browser) == [wanted])
        browser.click("button", "All matching jobs")
        browser.click("dialog button.danger", "Cancel 1 job")
        browser.until_text("1 job canceled", "dialog")
        assert [it["id"] for it in cluster.call("GET", "/jobs?set=post&status=cancel")["jobs"]] == [wanted]


def a_bulk_delete_spares_hidden_tries(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        listed, hidden = send(cluster, range(2))
        for job in (listed, hidden):
            cluster.until_status(job, "error")
        cluster.call("POST", f"/jobs/{hidden}/retry", {"scheduledAt": "2099-01-01T00:00:00Z"})
        browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/jobs?set=post&status=error")
        until("one row", lambda: rows(browser) == [listed])
        browser.click("button", "All matching jobs")
        browser.click("dialog [value=delete]")
        browser.click("dialog button.danger", "Delete 1 job")
        browser.until_text("1 job deleted", "dialog")
        assert cluster.call("GET", f"/jobs/{hidden}")["status"] == "error"


def messages_have_no_flags_or_field_names(cluster: Cluster, browser: Browser) -> None:
    with post_office(cluster):
        *_, waiting = (cluster.submit("archive", parameters={"seconds": "600"}) for _ in range(2))
        browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/declare")
        browser.until_text("replaces the one of that name, with all its schedules", ".title")
        write(browser, 'set = "shop"\nactions.send-mail.shell = "true"')
        browser.click("button", "Preview changes")
        browser.until_text('move it to "shop" on the command line', "#problems")
        write(browser, 'set = "post"\nactions.send-mail.shell = "true"')
        browser.click("button", "Preview changes")
        browser.until_text("1 removed", "[aria-label='Planned changes']")
        browser.click("button", "Cancel")
        until("the list of sets", lambda: browser.path() == "/sets")
        browser.go(f"{cluster.url(0)}/declare?set=post")
        write(browser, 'set = "post"\n[sets.shop.actions.pack]\nshell = "true"')
        browser.click("button", "Preview changes")
        browser.until_text("so remove the [sets.NAME] tables", "#problems")
        browser.click("button", "Cancel")
        until("the list of sets", lambda: browser.path() == "/sets")
        for path in (f"/jobs/{waiting}", "/jobs?action=archive", "/queues?text=archive", "/"):
            browser.go(cluster.url(0) + path)
            if path == "/":
                browser.until_text("This replica has no figures from before", "#activity")
            else:
                browser.until_text("its limit of 1 running job", "main")
            assert "max_running" not in browser.text("main"), browser.text("main")


TESTS = [
    a_button_that_replaces_another_ignores_its_click,
    a_list_stays_when_a_section_above_it_grows,
    a_search_matches_whole_parameters,
    a_bulk_delete_spares_hidden_tries,
    messages_have_no_flags_or_field_names,
]
