"""Tests several tabs, which share one session."""

from browser import Browser
from cluster import Cluster, until


def tabs_follow_a_sign_in_as_another_user(cluster: Cluster, browser: Browser) -> None:
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/settings")
    browser.fill("[name=age]", "draft")
    first, others = browser.driver.current_window_handle, set(browser.windows())
    browser.js("window.open('/jobs')")
    (second,) = until("a second tab", lambda: set(browser.windows()) - others)
    browser.driver.switch_to.window(second)
    browser.until_text("admin", "#role")
    browser.go(f"{cluster.url(0)}/login")

    browser.driver.switch_to.window(first)
    assert browser.find("[name=age]").get_property("value") == "draft", "a tab of the same user reloaded this one"

    browser.driver.switch_to.window(second)
    browser.fill("#token", cluster.secrets["viewer"] + "\n")
    browser.until_text("viewer", "#role")
    browser.driver.switch_to.window(first)
    browser.until_text("viewer", "#role")
    browser.until_text("Only administrators of the cluster can change this.")


TESTS = [tabs_follow_a_sign_in_as_another_user]
