"""The keys with the largest backlogs, on the page of an action."""

from browser import Browser
from cluster import Cluster, until
from roles_and_layout import fit

TABLE = "[aria-label='Largest backlogs by key']"
ACTION = """
set = "keys"
[actions.deliver]
command = ["true"]
concurrency_key = "{param:tenant}"
rate_per_key = "1/h"
"""
LONG = "https://hooks.example.org/" + "0123456789" * 8


def an_action_lists_its_largest_backlogs_by_key(cluster: Cluster, browser: Browser) -> None:
    def rows() -> list[list[str]]:
        script = "return [...document.querySelectorAll(arguments[0])].map((it) => [...it.cells].map((cell) => cell.innerText))"
        return list(browser.js(script, f"{TABLE} tbody tr"))

    cluster.call("POST", "/declarations", {"text": ACTION})
    due = {"acme": 4, "<b>bold</b>": 3, LONG: 2, "": 1}
    ids = {key: [cluster.submit("deliver", parameters={"tenant": key}) for _ in range(count + 1)] for key, count in due.items()}
    try:
        browser.sign_in(cluster.url(0), cluster.secrets["viewer"], "/actions/deliver")
        expected = [[key or "empty", str(count), "0"] for key, count in due.items()]
        until("the keys", lambda: [row[:3] for row in rows()] == expected)
        assert all(row[3].startswith("the key has used up") for row in rows()), rows()
        for width in (390, 1280):
            browser.look(width)
            hidden = browser.js("const it = document.querySelector(arguments[0]); return it.scrollWidth - it.clientWidth", TABLE)
            assert hidden == 0, f"{hidden} pixels of the table are hidden at a width of {width}"
        fit(browser, "keys")
        for id in ids["acme"][1:]:
            cluster.call("POST", f"/jobs/{id}/cancel")
        until("the other keys", lambda: [row[:3] for row in rows()] == expected[1:])
    finally:
        for job in cluster.call("GET", "/jobs?action=deliver&status=waiting")["jobs"]:
            cluster.call("POST", f"/jobs/{job['id']}/cancel")
        cluster.call("POST", "/declarations", {"text": 'set = "keys"', "prune": True})


TESTS = [an_action_lists_its_largest_backlogs_by_key]
