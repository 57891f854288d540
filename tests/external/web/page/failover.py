"""Tests the page when the leader, a majority, or the page's own replica dies."""

from cluster import IDS, until


def log_streaming_survives_leader_failure(cluster, browser):
    leader = cluster.leader()
    here = (leader + 1) % 3
    job = cluster.submit("talk", parameters={"lines": "100"})
    browser.sign_in(cluster.url(here), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("line 5 of talk", ".log")
    cluster.kill(leader)
    # The run continues or restarts on another worker. Either way, all output must be shown in order.
    browser.until_text("line 99 of talk", ".log")
    browser.until_text("succeeded", ".title")
    shown = browser.js("return [...document.querySelectorAll('.line')].map((it) => it.dataset.n.split(' ')[0])")
    kept = cluster.call("GET", f"/jobs/{job}/logs", at=here)
    assert shown == [str(line["lineNum"] + 1) for line in kept], (shown, len(kept))
    cluster.start(leader)
    until("all to be back", lambda: cluster.call("GET", "/workers", at=leader))


def unreachable_replica_is_reported(cluster, browser):
    leader = cluster.leader()
    gone = (leader + 1) % 3
    browser.sign_in(cluster.url(leader), cluster.secrets["viewer"], "/cluster")
    until("three that are healthy", lambda: browser.text("main tbody").count("healthy") == 3)
    cluster.kill(gone)
    browser.until_text("not responding", "main tbody")
    browser.until_text(IDS[gone], "#banners")
    assert "os error" not in browser.text()
    browser.axe("a replica that is gone")
    browser.shot("one-is-gone")
    browser.click("nav a", "Overview")
    browser.until_text(f"({IDS[gone]}) is dead", ".needs")
    browser.go(f"{cluster.url(leader)}/cluster")
    browser.until_text(IDS[gone], "#banners")
    cluster.start(gone)
    until("three that are healthy again", lambda: browser.text("main tbody").count("healthy") == 3)
    until("nothing to be warned of", lambda: IDS[gone] not in browser.text("#banners"))


def page_recovers_from_leader_loss(cluster, browser):
    browser.sign_in(cluster.url(0), cluster.secrets["operator"])
    cluster.kill(1)
    cluster.kill(2)
    browser.until_text("has no leader", "#banners")
    assert "os error" not in browser.text()
    browser.shot("no-leader")
    browser.axe("without a leader")
    cluster.start(1)
    cluster.start(2)
    until("the banner to go", lambda: "leader" not in browser.text("#banners"))
    job = cluster.submit("noop")
    browser.until_text("succeeded", f"tr[data-key='{job}']")


def page_recovers_from_replica_loss(cluster, browser):
    talk = cluster.submit("talk", parameters={"lines": "120"})
    browser.sign_in(cluster.url(0), cluster.secrets["operator"], f"/jobs/{talk}")
    browser.until_text("line 3 of talk", ".log")
    cluster.kill(0)
    browser.until_text("Connection to the replica lost", "#banners")
    browser.until_text(IDS[1][-8:], "#banners")
    browser.shot("no-replica")
    cluster.start(0)
    until("the banner to go", lambda: "replica lost" not in browser.text("#banners"))
    browser.until_text("line 119 of talk", ".log")
    browser.until_text("succeeded", ".title")


TESTS = [
    log_streaming_survives_leader_failure,
    unreachable_replica_is_reported,
    page_recovers_from_leader_loss,
    page_recovers_from_replica_loss,
]
