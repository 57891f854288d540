"""Measures the page's size, its time to first paint, and the load that idle pages put on a replica."""

import os
import re
import time
import urllib.request

from cluster import IS_LONG, until

BYTES_MAX = 240 * 1024
# The documented limit for ten idle pages, as a share of one core.
IDLE_SHARE_MAX = 0.02
IDLE_SECONDS = 30 if IS_LONG else 6
IDLE_PLACES = ["/", "/", "/jobs", "/jobs", "/crons", "/alarms", "/workers", "/workers", "/cluster", "/settings"]
# The replica and the machine have other work. So compare its CPU use with and without the pages, and
# repeat until the difference is below the limit once.
LOOKS_MAX = 5
# The label under which the metrics count the test's own requests for them.
OWN = "other"


def total_asset_size_is_small(cluster, browser):
    paints, total = [], 0
    browser.private_window()
    for place in ["/", "/jobs", "/jobs/x", "/queues", "/alarms", "/crons", "/crons/x", "/actions", "/sets", "/declare", "/workers", "/cluster", "/settings"]:
        browser.sign_in(cluster.url(0), cluster.secrets["viewer"], place)
        paints.append(until("a paint", lambda: browser.js("return performance.getEntriesByName('first-contentful-paint')[0]?.startTime")))
        until("its scripts", lambda: browser.has("main h1"))
        total += browser.js(
            "return performance.getEntriesByType('navigation')[0].transferSize"
            " + performance.getEntriesByType('resource').filter((it) => it.name.includes('/assets/')).reduce((sum, it) => sum + it.transferSize, 0)"
        )
    paints.sort()
    print(f"        first paint: median {paints[len(paints) // 2]:.0f} ms, worst {paints[-1]:.0f} ms; all pages together {total / 1024:.0f} KiB")
    assert total < BYTES_MAX, total


def used(cluster):
    """Returns the CPU seconds that replica 0 has used."""
    stat = open(f"/proc/{cluster.replicas[0].pid}/stat").read()
    return sum(int(it) for it in stat.rsplit(")")[1].split()[11:13]) / os.sysconf("SC_CLK_TCK")


def requests(cluster):
    """Returns the number of requests that replica 0 has received, by operation."""
    request = urllib.request.Request(f"{cluster.url(0)}/metrics", headers={"Authorization": f"Bearer {cluster.admin}"})
    with urllib.request.urlopen(request, context=cluster.context) as answer:
        lines = answer.read().decode().splitlines()
    counts = {}
    for line in lines:
        if line.startswith("stint_requests_total"):
            route = re.search('route="([^"]*)"', line).group(1)
            counts[route] = counts.get(route, 0) + float(line.rsplit(" ", 1)[1])
    return counts


def rates(cluster):
    """Measures an idle period. Returns the CPU share, and the requests per second by operation."""
    before, asked, began = used(cluster), requests(cluster), time.monotonic()
    time.sleep(IDLE_SECONDS)  # a measurement, not a wait
    took = time.monotonic() - began
    share = (used(cluster) - before) / took
    now = requests(cluster)
    return share, {route: (count - asked.get(route, 0)) / took for route, count in now.items() if count > asked.get(route, 0)}


def idle(cluster, browser, what):
    """Checks the open windows against the limit, by alternately showing and hiding them."""
    windows = browser.windows()
    costs = []
    for _ in range(LOOKS_MAX):
        with_pages, asked = rates(cluster)
        hidden(browser, windows, True)
        alone, asked_alone = rates(cluster)
        hidden(browser, windows, False)
        costs.append(with_pages - alone)
        each = {route: rate - asked_alone.get(route, 0) for route, rate in asked.items()}
        if costs[-1] < IDLE_SHARE_MAX:
            break
    words = ", ".join(f"{route} {rate:.2f}" for route, rate in sorted(each.items()) if rate > 0.01)
    print(f"        {what} cost {min(costs) * 100:.2f} % of a core (of {len(costs)} looks; without them it takes {alone * 100:.2f} %); requests a second: {words}")
    assert min(costs) < IDLE_SHARE_MAX, costs


def hidden(browser, windows, is_it):
    """Hides or shows all windows, and waits until they notice."""
    for window in windows:
        browser.driver.switch_to.window(window)
        if not browser.driver.current_url.startswith("https:"):
            continue
        # A headless browser never hides a window, so fake the visibility change.
        browser.js(
            "const is = arguments[0];"
            "Object.defineProperty(document, 'hidden', { configurable: true, get: () => is });"
            "Object.defineProperty(document, 'visibilityState', { configurable: true, get: () => is ? 'hidden' : 'visible' });"
            "document.dispatchEvent(new Event('visibilitychange'));",
            is_it,
        )


def ten_idle_pages_cost_a_replica_little(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])
    for place in IDLE_PLACES:
        browser.window()
        browser.go(cluster.url(0) + place)
        until(f"{place} to be drawn", lambda: browser.has("main h1"))
    idle(cluster, browser, "ten idle pages")


def ten_idle_browsers_cost_a_replica_little(cluster, browser):
    """Each name is a separate origin, with its own watch, connections and session."""
    names = [f"browser-{number}.test" for number in range(10)]
    before = requests(cluster).get("Watch", 0)
    for number, name in enumerate(names):
        browser.window()
        url = cluster.url(0).replace(cluster.host, name)
        browser.sign_in(url, cluster.secrets["viewer"], IDLE_PLACES[number])
        until("it to be drawn", lambda: browser.has("main h1"))
    until("ten watches", lambda: requests(cluster).get("Watch", 0) - before >= 10)
    idle(cluster, browser, "ten idle browsers")


def hidden_tabs_pause_requests_until_visible(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"])
    browser.find("table.jobs")
    windows = browser.windows()
    hidden(browser, windows, True)
    # The page stops its watch after a while, and then sends no requests.

    def nothing():
        asked = {route: rate for route, rate in rates(cluster)[1].items() if route != OWN or rate > 1.5 / IDLE_SECONDS}
        if asked:
            raise RuntimeError(f"a second: {asked}")
        return True

    until("nothing to be asked for", nothing)
    job = cluster.submit("noop")
    cluster.until_status(job, "done")
    assert not browser.has(f"tr[data-key='{job}']"), "nobody sees it"
    hidden(browser, windows, False)
    browser.until_text("succeeded", f"tr[data-key='{job}']")
    again = cluster.submit("noop")
    browser.until_text("succeeded", f"tr[data-key='{again}']")


TESTS = [
    total_asset_size_is_small,
    *([ten_idle_pages_cost_a_replica_little] if IS_LONG else []),  # they share a watch, and cost less than the next
    ten_idle_browsers_cost_a_replica_little,
    hidden_tabs_pause_requests_until_visible,
]
