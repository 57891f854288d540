"""Maintenance, and the times and the submitter of a job that it has held."""

import re

from browser import Browser
from cluster import Cluster, until
from roles_and_layout import fit


def maintenance_holds_a_job_until_it_is_ended(cluster: Cluster, browser: Browser) -> None:
    url = cluster.url(0)
    cron = {"action": "talk", "name": "held", "schedule": "0 0 29 2 *", "parameters": {"lines": "3"}}
    cluster.call("POST", "/crons", cron)
    browser.sign_in(url, cluster.secrets["operator"], "/actions/talk")
    browser.click("button", "Start maintenance")
    browser.fill("dialog [name=reason]", "a new disk")
    browser.axe("the form for maintenance")
    browser.shot("maintenance-form")
    browser.click("dialog button", "Hold jobs")
    try:
        for place in (".title", "table.listing"):
            browser.until_text("by operator until", place)
        browser.shot("maintenance-action")
        job = cluster.call("POST", "/crons/talk/run?name=held", token=cluster.secrets["operator"])["id"]
        browser.go(f"{url}/queues?text=talk")
        for words in ("by operator until", "a new disk"):
            browser.until_text(words, "table.queues")
        browser.shot("maintenance-queue")
        browser.go(f"{url}/")
        browser.until_text('(a new disk) holds the action "talk", with 1 waiting job')
        fit(browser, "maintenance")
        browser.click("button", "End maintenance")
        browser.click("dialog button", "End now")
        cluster.until_status(job, "done")
    finally:
        for left in cluster.call("GET", "/maintenance")["maintenance"]:
            cluster.call("DELETE", f"/maintenance/{left['id']}")
        cluster.call("DELETE", "/crons/talk?name=held")
    browser.go(f"{url}/jobs/{job}")
    until("the submitter", lambda: re.search(r"Submitted by\s+operator", browser.text()))
    browser.click("[name=timestamps]")
    browser.js("document.querySelector('.log').scrollIntoView()")
    until("a time", lambda: re.match(r"[\d-]{10} [\d:]{8}\.\d{3} ", browser.text(".line")))
    browser.shot("timestamps")


TESTS = [maintenance_holds_a_job_until_it_is_ended]
