"""Tests the page as members of teams."""

import os
import pwd

from browser import Browser
from cluster import Cluster, until
from workflows import wait_for_states

USER = pwd.getpwuid(os.getuid()).pw_name
TEAMS = f"""
set = "colors"
teams.amber.users = ["{USER}"]
teams.jade.users = ["{USER}"]
"""
OF_TEAM = f"""
set = "TEAM-set"
team = "TEAM"
notifiers.TEAM-chat.webhook.url = "http://127.0.0.1:9/"
checks.TEAM-check.expect_every = "25h"
[actions.TEAM-load]
shell = "echo TEAM-output; exit 3"
user = "{USER}"
schedules = [{{ schedule = "0 0 29 2 *" }}]
[actions.TEAM-flow.steps]
review = {{ approval = {{ timeout = "1h" }} }}
load = {{ action = "TEAM-load", after = ["review"] }}
"""
# Buttons that change nothing in the cluster.
HARMLESS = ".sort, .pages *, .filters *, .search *, .said *, .output *"


def team_pages(team: str, job: str) -> dict[str, str]:
    """Returns the pages about a team's action, each with a selector that matches once it has loaded."""
    return {f"/jobs/{job}": ".log .line", f"/actions/{team}-load": "main:has(.facts) .datum", f"/crons/{team}-load": ".facts dd"}


def buttons(browser: Browser, within: str) -> set[str]:
    script = """
        const [within, harmless] = arguments;
        return [...document.querySelectorAll(`:is(${within}) button`)].filter((it) => it.checkVisibility() && !it.matches(harmless)).map((it) => it.innerText);
    """
    return set(browser.js(script, within, HARMLESS))


def team_members_get_only_their_own_rights(cluster: Cluster, browser: Browser) -> None:
    cluster.call("POST", "/declarations", {"text": TEAMS})
    jobs = {}
    for team in ("amber", "jade"):
        cluster.call("POST", "/declarations", {"text": OF_TEAM.replace("TEAM", team)})
        jobs[team] = cluster.call("POST", f"/crons/{team}-load/run")["id"]
        assert cluster.call("GET", f"/jobs/{jobs[team]}?wait=10s")["status"] == "error"

    def token(**rights: object) -> str:
        return str(cluster.call("POST", "/tokens", {"user": "tess", **rights})["secret"])

    browser.sign_in(cluster.url(0), token_from_the_form(cluster, browser))
    an_admin_sees_one_team(cluster, browser, jobs)
    an_admin_approves_and_resumes_a_run(cluster, browser)
    browser.sign_in(cluster.url(0), token(teams={"amber": "admin", "jade": "viewer"}))
    a_viewer_of_the_other_team_gets_no_buttons(cluster, browser, jobs)

    browser.go(f"{cluster.url(0)}/login")
    browser.fill("#token", token(actions=["amber-load"]) + "\n")
    browser.until_text("This token has no role")


def token_from_the_form(cluster: Cluster, browser: Browser) -> str:
    """Creates the token of an administrator of amber, after a typing error."""
    browser.sign_in(cluster.url(0), cluster.secrets["admin"], "/settings")
    browser.click("button", "New token")
    browser.fill("dialog [name=user]", "tess")
    browser.js("document.querySelector('dialog [name=role]').value = 'admin'")
    browser.fill("dialog [name=team]", "ambre\n")
    browser.until_text("ambre", "dialog .problem")
    browser.driver.get_log("browser")
    browser.fill("dialog [name=team]", "amber\n")
    return str(until("the secret", lambda: browser.text(".secret")))


def an_admin_approves_and_resumes_a_run(cluster: Cluster, browser: Browser) -> None:
    run = cluster.call("POST", "/jobs", {"action": "amber-flow"})["id"]
    browser.go(f"{cluster.url(0)}/actions/amber-flow")
    browser.find(f"#runs th[data-key='{run}']")
    browser.go(f"{cluster.url(0)}/jobs/{run}")
    browser.click(".approvals button", "Approve")
    browser.click("dialog[open] button", "Approve")
    wait_for_states(browser, review="succeeded", load="failed")
    browser.click(".title button", "Resume")
    until("the new run", lambda: browser.path() != f"/jobs/{run}")
    wait_for_states(browser, review="succeeded", load="failed")


def an_admin_sees_one_team(cluster: Cluster, browser: Browser, jobs: dict[str, str]) -> None:
    assert browser.text("#role") == "admin in amber"
    pages = {
        "/": "main:has(.day-list .pill) .needs .error-line code",
        "/jobs": ".tabs b",
        "/crons": ".strip",
        "/actions": ".outcomes",
        "/sets": "[data-key=amber-set]",
        "/alarms": "[data-key=amber-check]",
        "/workers": ".lane .datum",
        "/cluster": "tbody tr",
        "/settings": "[name=keep]",
        **team_pages("amber", jobs["amber"]),
        "/declare": ".editor",
    }
    offered = set()
    for place, selector in pages.items():
        browser.go(cluster.url(0) + place)
        browser.find(selector)
        html = browser.js("return document.body.outerHTML")
        assert "jade" not in html and jobs["jade"] not in html and "noop" not in html, place
        assert "no history" not in html and "reports no problems" not in html, place
        offered |= buttons(browser, "main")
    assert offered >= {"Retry", "Run now", "Edit action", "Send a test", "New URL"}, offered
    assert not offered & {"Drain", "Capacity", "Invite a replica", "Make leader", "Save", "New token"}, offered
    # The example of a new action is valid for a team.
    browser.click("button", "Preview changes")
    browser.until_text("amber-hello", ".diffs")
    failures = [it["message"] for it in browser.driver.get_log("browser") if it["level"] == "SEVERE"]
    assert not failures, failures

    for place in team_pages("jade", jobs["jade"]):
        browser.go(cluster.url(0) + place)
        browser.until_text("No such", "main h1")
        assert not browser.has(".toast"), place


def a_viewer_of_the_other_team_gets_no_buttons(cluster: Cluster, browser: Browser, jobs: dict[str, str]) -> None:
    for place, selector in team_pages("jade", jobs["jade"]).items():
        browser.go(cluster.url(0) + place)
        browser.find(selector)
        assert not buttons(browser, "main"), (place, buttons(browser, "main"))
    for place in ("/", "/crons", "/alarms", "/jobs"):
        browser.go(cluster.url(0) + place)
        own, other = (f"[data-key*={team}], [data-key='{job}'], .needs li:has([href*={team}])" for team, job in jobs.items())
        browser.find(f":is({other}):not(.day-list *)")
        assert buttons(browser, own) and not buttons(browser, other), (place, buttons(browser, other))
    browser.click("button", "Submit a job")
    until("only its own actions in the form", lambda: browser.text("#submit-action").split() == ["amber-flow", "amber-load"])


TESTS = [team_members_get_only_their_own_rights]
