"""Tests the graph, timeline and buttons of a workflow's run, and the grid of a schedule's runs."""

from browser import Browser
from cluster import Cluster, until
from roles_and_layout import fit

# `load` fails on the first run, until the file exists.
ETL = """
set = "etl"
[actions.etl.steps.extract]
shell = '''echo extracted; sleep 0.3; echo '["eu", "us", "asia"]' > $STINT_RESULT'''
[actions.etl.steps.export]
for_each = "{result:extract}"
parameters = { region = "{item}" }
shell = "sleep 0.4"
[actions.etl.steps.clean]
after = ["extract"]
shell = "sleep 0.2"
[actions.etl.steps.review]
after = ["export"]
approval = { message = "Load <b>today's</b> orders?", timeout = "1h" }
[actions.etl.steps.load]
after = ["review", "clean"]
parameters.verdict = "{result:review}"
shell = "sleep 0.3; [ -e MARKER ] || { touch MARKER; echo 'the warehouse is down'; exit 3; }"
[actions.etl.steps.alert]
after = ["load"]
when = "failure"
action = "noop"
[actions.etl.steps.report]
after = ["load", "extract"]
action = "noop"
[[actions.etl.schedules]]
name = "nightly"
schedule = "0 0 29 2 *"
"""

SHOPS = """
set = "shops"
[actions.shops]
schedules = [{ schedule = "@monthly", paused = true }]
[actions.shops.steps.export]
for_each = '["berlin", "paris", "rome"]'
parameters = { shop = "{item}" }
shell = "[ $STINT_PARAM_SHOP.$STINT_SCHEDULED_DATE != paris.2020-02-01 ]"
"""

AUDIT = """
set = "audit"
[actions.audit]
schedules = [
    { name = "often", schedule = "@every 1s", overlap = "skip" },
    { name = "daily", schedule = "@daily", paused = true },
]
steps.collect.action = "noop"
steps.sign = { after = ["collect"], approval = { timeout = "1h" } }
"""


def wait_for_states(browser: Browser, **wanted: str) -> None:
    script = """return Object.fromEntries([...document.querySelectorAll(".node")]
        .map((it) => [it.dataset.key, it.querySelector(".pill").textContent]))"""
    until(f"the steps {wanted}", lambda: wanted.items() <= browser.js(script).items())


def start_run(cluster: Cluster) -> str:
    cluster.call("POST", "/declarations", {"text": ETL.replace("MARKER", str(cluster.work / "loaded"))})
    return str(cluster.call("POST", "/crons/etl/run?name=nightly")["id"])


def a_workflow_is_followed_approved_and_resumed(cluster: Cluster, browser: Browser) -> None:
    run = start_run(cluster)
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], f"/jobs/{run}")
    wait_for_states(browser, export="succeeded", clean="succeeded", review="needs approval", load="blocked")
    assert "Load <b>today's</b> orders?" in browser.text(".approvals")
    assert "3 items" in browser.text(".node[data-key=export]")
    fit(browser, "run-waiting")

    browser.click(".approvals button", "Approve")
    browser.fill("dialog[open] [name=comment]", "checked")
    browser.fill("dialog[open] [name=result]", '"fine"')
    browser.shot("run-approval")
    browser.click("dialog[open] button", "Approve")
    wait_for_states(browser, review="succeeded", load="failed", alert="succeeded", report="skipped")
    browser.until_text("load failed", "#steps")
    browser.shot("run-failed")

    pages = {"load": "the warehouse is down", "review": "approved by operator", "export": "export[2]"}
    for step, expected in pages.items():
        browser.click(f".node[data-key={step}] a")
        browser.until_text(expected, "main")
        assert not browser.has("[data-name=retry]"), "a step is repeated by resuming its run"
        browser.shot(f"step-{step}")
        browser.click(f".facts a[href='/jobs/{run}']")

    browser.click(".title button", "Resume")
    until("the new run", lambda: browser.path() != f"/jobs/{run}")
    wait_for_states(browser, review="succeeded", load="succeeded", alert="skipped", report="succeeded")
    assert "earlier run" in browser.text(".node[data-key=extract]")
    browser.shot("run-resumed")

    browser.click("#steps button", "Resume from here: export")
    browser.click("dialog[open] button", "Resume")
    browser.click(".approvals button", "Reject")
    browser.click("dialog[open] button", "Reject")
    wait_for_states(browser, review="failed", load="skipped")

    browser.click("nav a", "Overview")
    browser.until_text("review: ", ".needs [data-key*=' etl'] .error-line")
    browser.click(".needs [data-key*=' etl'] button", "Resume run")
    wait_for_states(browser, export="succeeded", review="needs approval")
    assert "earlier run" in browser.text(".node[data-key=export]")
    cluster.call("POST", f"{browser.path()}/cancel?force=true")


def the_grid_of_a_workflow_is_live_and_a_viewer_cannot_approve(cluster: Cluster, browser: Browser) -> None:
    canceled = start_run(cluster)
    cluster.call("POST", f"/jobs/{canceled}/cancel?force=true")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/actions/etl")
    browser.find(f"#runs th[data-key='{canceled}'] .is-canceled")
    browser.until_text("for each item", "#workflow .node[data-key=export]")
    assert len(browser.all("#workflow .node")) == 7 and browser.has("#workflow path.conditional")
    assert "no worker" not in browser.text("main")
    browser.shot("workflow")

    browser.go(f"{cluster.url(0)}/crons/etl?name=nightly")
    browser.find("#runs .cell")
    run = start_run(cluster)
    browser.find(f"#runs th:last-child[data-key='{run}']")
    browser.find(f"#runs tr[data-key=review] .is-undecided[data-name='{run}']")
    assert not browser.has("[data-name=backfill]")
    fit(browser, "run-grid")
    browser.click(f"#runs tr[data-key=extract] [data-name='{run}']")
    browser.until_text("extracted", ".log")

    browser.go(f"{cluster.url(0)}/jobs/{run}")
    browser.until_text("needs approval", ".approvals")
    assert not browser.has("#steps :not(.zoom) > button")
    overflows = "const graph = document.querySelector('.graph'); return graph.scrollWidth > graph.clientWidth"
    for _ in range(3):
        browser.click(".zoom button", "Zoom in")
    assert browser.js(overflows)
    browser.click(".zoom button", "Fit")
    assert not browser.js(overflows)

    browser.click("nav a", "Overview")
    browser.click(".needs [data-key^=approval] a", "Review")
    browser.until_text("Load <b>today's</b> orders?", "main")
    cluster.call("POST", f"/jobs/{run}/cancel?force=true")
    cluster.until_status(run, "cancel")
    cluster.call("POST", "/declarations", {"text": 'set = "etl"', "prune": True})


def a_workflow_is_backfilled_and_shows_its_failed_item(cluster: Cluster, browser: Browser) -> None:
    cluster.call("POST", "/declarations", {"text": SHOPS})
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], "/crons/shops")
    browser.click("[data-name=backfill]")
    for name, day in {"from": "2020-01-01", "to": "2020-03-01"}.items():
        browser.js(f"document.querySelector('dialog [name={name}]').value = '{day}'")
    browser.click("dialog[open] button", "Preview")
    browser.click("dialog[open] button", "Start backfill")
    browser.until_text("3 of 3 runs", "main")
    headings = "return [...document.querySelectorAll('#runs thead th + th')].map((it) => it.textContent)"
    until("the days in order", lambda: browser.js(headings) == ["2020-01-01✓", "2020-02-01✕", "2020-03-01✓"])
    until("a row for each run", lambda: browser.text("[aria-label=History]").count("backfill") == 3)
    assert "No runs yet" not in browser.text("main") and "none yet" not in browser.text("main")
    fit(browser, "run-grid-days")

    browser.click("#runs tbody .is-failed")
    browser.until_text("shop=paris", "[aria-label=Children] li:first-child")
    # A step is created in the same millisecond as its run.
    assert cluster.call("GET", f"/jobs/{browser.text('h1 code')}")["id"] in browser.path()
    cluster.call("POST", "/declarations", {"text": 'set = "shops"', "prune": True})


def the_grid_shows_skipped_ticks_among_all_runs(cluster: Cluster, browser: Browser) -> None:
    cluster.call("POST", "/declarations", {"text": AUDIT})
    old = cluster.call("POST", "/crons/audit/run?name=daily", {"at": "2020-01-01"})["id"]
    by_hand = cluster.call("POST", "/jobs", {"action": "audit"})["id"]
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/actions/audit")
    browser.find("#runs th:last-child span.is-skipped[title*='often: skipped'][title*='previous job was unfinished']")
    cluster.call("POST", "/crons/audit/pause?name=often")
    browser.find(f"#runs th:nth-child(2)[data-key='{old}'] [title$='daily: running']")
    browser.find(f"#runs tr[data-key=sign] [data-name='{by_hand}']")
    fit(browser, "run-grid-skipped")
    for run in cluster.call("GET", "/runs?action=audit")["runs"]:
        cluster.call("POST", f"/jobs/{run['job']['id']}/cancel?force=true")
    cluster.call("POST", "/declarations", {"text": 'set = "audit"', "prune": True})


TESTS = [
    a_workflow_is_followed_approved_and_resumed,
    the_grid_of_a_workflow_is_live_and_a_viewer_cannot_approve,
    a_workflow_is_backfilled_and_shows_its_failed_item,
    the_grid_shows_skipped_ticks_among_all_runs,
]
