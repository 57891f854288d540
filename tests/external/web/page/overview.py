"""Checks of the home page, tags, sorting and UTC, on pages that other tests have open."""

from browser import Browser
from cluster import until
from selenium.webdriver.support.select import Select


def shows_a_recovered_failure(browser: Browser) -> None:
    for words in ("recovered", "1 of 2 runs failed", "the disk is full"):
        browser.until_text(words, "[aria-label=Failures] [data-key=dump]")
    assert browser.text("[data-name=Failed] dd") == "1", "the failed notification is counted"
    browser.until_text("dump", "[aria-label=Slowest]")
    for words in ("every 7 hours", "and 2 more"):
        browser.until_text(words, "[aria-label='Next runs'] [data-key='dump often']")
    browser.axe("the last and the next 24 hours")
    browser.shot("overview")


def actions_are_sorted_and_filtered(browser: Browser) -> None:
    def column(script: str) -> list[str]:
        return list(browser.js(f"return [...document.querySelectorAll('tbody tr')].map((it) => {script})"))

    by_name = column("it.dataset.key")
    Select(browser.find("[name=sort]")).select_by_visible_text("most failures")
    until("another order", lambda: column("it.dataset.key") != by_name)
    failures = column("it.querySelectorAll('.outcomes .failed').length")
    assert failures == sorted(failures, reverse=True), failures
    browser.fill("[name=tag]", "oven")
    until("the tagged action", lambda: column("it.dataset.key") == ["bake"])
    browser.until_text("at 00:00 on the 29th of February", "tbody")
    browser.fill("[name=set]", "other")
    browser.until_text("No action matches")
    until("the URL", lambda: browser.path() == "/actions?tag=oven&set=other&sort=failures")


def times_switch_to_utc(browser: Browser) -> None:
    """Expects a job list from the start of 2099, and reloads it."""
    browser.driver.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Kolkata"})
    browser.click("#zone", "Local time")
    browser.until_text("UTC", "#zone")
    assert browser.find("[name=since]").get_attribute("value").startswith("2098-12-31T18:30")
