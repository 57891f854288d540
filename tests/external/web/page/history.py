"""Tests the charts, outcome strips, progress and timeline, and that workers have names."""

import pathlib
import time

import overview
from browser import Browser
from cluster import IS_LONG, Cluster, until
from month import Shop
from roles_and_layout import fit
from selenium.webdriver import ActionChains
from selenium.webdriver.common.keys import Keys

BAKERY = """
set = "bakery"
[notifiers.nowhere]
webhook = { url = "http://127.0.0.1:9/" }
[actions.bake]
tags = ["oven"]
shell = 'echo "::stint-progress 42 <b>second</b> tray"; sleep "$STINT_PARAM_SECONDS"; exit "$STINT_PARAM_CODE"'
parameters = { SECONDS = { default = "0" }, CODE = { default = "0" } }
schedules = [{ name = "early", schedule = "0 0 29 2 *" }]
"""


def links(browser: Browser, selector: str) -> list[str]:
    script = "return [...document.querySelectorAll(arguments[0])].map((it) => it.getAttribute('href').split('/').at(-1))"
    return list(browser.js(script, selector))


def finish(cluster: Cluster, job: str) -> str:
    assert cluster.call("GET", f"/jobs/{job}?wait=10s")["finishedAt"]
    return job


def recent_runs_are_charted_and_lead_to_their_jobs(cluster: Cluster, browser: Browser) -> None:
    cluster.call("POST", "/declarations", {"text": BAKERY})
    ticks = [finish(cluster, cluster.call("POST", "/crons/bake/run?name=early")["id"]) for _ in range(3)]
    finish(cluster, cluster.submit("noop"))
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/actions/bake")
    until("three points", lambda: links(browser, "#history .datum.ok") == ticks)
    cluster.call("POST", "/declarations", {"text": BAKERY.replace("tags =", 'description = "Bakes."\ntags =')})
    failed = finish(cluster, cluster.submit("bake", parameters={"CODE": "3"}))
    until("the failure to appear", lambda: links(browser, "#history .datum.failed") == [failed])
    assert browser.has("#history .revision line") and "~ action bake" in browser.text("#history .revisions")
    assert "75%" in browser.text("[data-name=Succeeded]")
    fit(browser, "history")

    browser.click(".segments label", "By day")
    assert "4" in browser.text("[data-name=Runs]") and browser.has("#history .period .count.failed")
    browser.click(".segments label", "By run")
    browser.js("document.querySelector('.datum[tabindex=\"0\"]').focus()")
    browser.press(Keys.ARROW_LEFT)
    browser.until_text("Memory:", ".tip")
    browser.press(Keys.ENTER)
    until("the job before the last", lambda: browser.path() == f"/jobs/{ticks[-1]}")
    browser.until_text("Peak memory", ".usage")

    browser.go(f"{cluster.url(0)}/crons/bake?name=early")
    until("only the cron's runs", lambda: links(browser, "#history .datum") == ticks)
    for place, row, expected in [("crons", "bake early", ticks), ("actions", "bake", [*ticks, failed])]:
        browser.go(f"{cluster.url(0)}/{place}")
        strip = f"tr[data-key='{row}'] .outcomes a"
        browser.find(strip)
        assert links(browser, strip) == expected
    overview.actions_are_sorted_and_filtered(browser)
    a_click_survives_a_redraw(cluster, browser)
    a_running_job_shows_its_progress(cluster, browser)
    notifications_are_hidden_and_a_phone_shows_jobs(cluster, browser)
    cluster.call("POST", "/declarations", {"text": 'set = "bakery"', "prune": True})


def a_click_survives_a_redraw(cluster: Cluster, browser: Browser) -> None:
    browser.go(f"{cluster.url(0)}/actions/bake")
    browser.click(".segments label", "By day")
    day = browser.find("#history .period")
    ActionChains(browser.driver).move_to_element_with_offset(day, -day.rect["width"] // 4, 0).click_and_hold().perform()
    finish(cluster, cluster.submit("bake"))
    browser.until_text("5", "[data-name=Runs] dd")
    assert ", ".join(browser.find(".tip").text.splitlines()) == day.get_attribute("aria-label")
    ActionChains(browser.driver).release().perform()
    until("the jobs of that day", lambda: browser.path().startswith("/jobs?action=bake&since="))


def a_running_job_shows_its_progress(cluster: Cluster, browser: Browser) -> None:
    job = cluster.submit("bake", parameters={"SECONDS": "300"})
    for place, where in [("/jobs", f"tr[data-key='{job}']"), (f"/jobs/{job}", "#running")]:
        browser.go(cluster.url(0) + place)
        browser.until_text("42%: <b>second</b> tray", where)
        browser.until_text("slow, usually", where)
    running = cluster.call("GET", f"/jobs/{job}")
    assert running["workerHost"] in browser.text(".facts") and running["workerID"] not in browser.text("main")

    browser.go(f"{cluster.url(0)}/workers")
    lane = f".lane[data-key='{running['workerID']}']"
    until("its bar", lambda: job in links(browser, f"{lane} .datum.active"))
    name = browser.find(f"{lane} .name")
    cluster.call("POST", f"/jobs/{job}/cancel")
    until("its bar to end", lambda: job not in links(browser, f"{lane} .datum.active"))
    assert name.text.startswith(running["workerHost"][:8])


def notifications_are_hidden_and_a_phone_shows_jobs(cluster: Cluster, browser: Browser) -> None:
    message = cluster.call("POST", "/notifiers/nowhere/test")["id"]
    stuck = cluster.submit("noop", capacityMap={"gold": 1})
    browser.look(390, 660)
    browser.go(f"{cluster.url(0)}/jobs")
    browser.find(f"tr[data-key='{stuck}']")
    browser.until_text("warning", "#health")
    assert "cannot run" not in browser.text("#banners")
    assert not browser.has(f"tr[data-key='{message}']")
    third_row_ends = browser.js("return document.querySelector('tbody tr:nth-child(3)').getBoundingClientRect().bottom")
    assert third_row_ends < 660, third_row_ends
    browser.click("button", "Filters")
    browser.click("[name=notifications]")
    browser.find(f"tr[data-key='{message}']")
    cluster.call("POST", f"/jobs/{stuck}/cancel")


def a_month_of_history_shows_what_got_slower(cluster: Cluster, browser: Browser) -> None:
    shop = Shop(cluster.stint, pathlib.Path(cluster.work, "shop"), days=30)
    with shop.running():
        shop.live()
        running = shop.submit("export-orders")
        shop.tell(running, "echo 'connected'; echo '::stint-progress 61 orders 183,000 of 300,000'; exec sleep 3600\n")
        shop.jump(time.time())
        inspect_month(shop, browser, running)


def inspect_month(shop: Shop, browser: Browser, running: str) -> None:
    browser.go(f"{shop.url}/actions/export-orders")
    runs = shop.call("GET", "/actions/export-orders/stats")["runs"][::-1]
    assert len(runs) >= 59, len(runs)
    until("a point for each run", lambda: links(browser, "#history .datum") == [it["jobID"] for it in runs])
    assert links(browser, "#history .datum.failed") == [it["jobID"] for it in runs if it["status"] == "error"]
    assert browser.text("[data-name=Trend] dd").startswith("+")
    fit(browser, "month-action")
    slowest = max(runs, key=lambda it: it["durationMs"])
    highest = max(browser.all("#history .symbol"), key=lambda it: -it.rect["y"])
    ActionChains(browser.driver).move_to_element(highest).perform()
    browser.until_text("Duration:", ".tip")
    ActionChains(browser.driver).click().perform()
    until("the slowest job", lambda: browser.path() == f"/jobs/{slowest['jobID']}")
    browser.find(".usage")
    fit(browser, "month-finished")

    browser.go(f"{shop.url}/crons/backup?name=nightly")
    browser.until_text("steady", "[data-name=Trend]")
    browser.click(".segments label", "By day")
    assert len(browser.all("#history .period")) >= 29
    fit(browser, "month-cron")
    pages = {
        "crons": ("/crons", ".outcomes"),
        "actions": ("/actions", ".outcomes"),
        "jobs": ("/jobs", ".elapsed"),
        "running": (f"/jobs/{running}", "#running [role=progressbar]"),
        "workers": ("/workers", ".lane .datum.failed"),
    }
    for name, (place, selector) in pages.items():
        browser.go(shop.url + place)
        browser.find(selector)
        fit(browser, f"month-{name}")
    assert [it.text for it in browser.all(".worker h2")] == ["db1", "web1", "web2"]


TESTS = [recent_runs_are_charted_and_lead_to_their_jobs, *([a_month_of_history_shows_what_got_slower] if IS_LONG else [])]
