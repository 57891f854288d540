"""Runs the page's tests in order: main.py STINT SHOTS WORK [FILTER...]."""

import pathlib
import sys
import time
import traceback

from selenium.common import WebDriverException

import aims
import answers
import attention
import conflicts
import declarations
import operations
import outage
import forgery
import forms
import history
import intentions
import keys
import lists
import logs
import maintenance
import failover
import proxy
import remote_workers
import retried_work
import roles_and_layout
import performance
import single_sign_on
import tabs
import teams
import workflows
from browser import Browser, Chromium
from cluster import Cluster, until

TESTS = [*attention.FIRST, *roles_and_layout.TESTS, *lists.TESTS, *forms.TESTS, *intentions.TESTS, *answers.TESTS, *aims.TESTS, *retried_work.TESTS, *conflicts.TESTS, *declarations.TESTS, *operations.TESTS, *logs.TESTS, *maintenance.TESTS, *keys.TESTS, *workflows.TESTS, *history.TESTS, *forgery.TESTS, *operations.CHARTS, *performance.TESTS, *failover.TESTS, *remote_workers.TESTS, *single_sign_on.TESTS, *proxy.TESTS, *tabs.TESTS, *teams.TESTS, *outage.TESTS, *operations.LAST]


def main():
    stint, shots, work, *words = sys.argv[1:]
    cluster = Cluster(stint, work)
    with cluster.launcher:
        run_tests(cluster, shots, words)


def run_tests(cluster, shots, words):
    failed = []
    chromium = None
    try:
        secrets = {"admin": cluster.admin}
        for role in ("viewer", "operator"):
            secrets[role] = cluster.give(role, role)["secret"]
        cluster.secrets = secrets
        chromium = Chromium(pathlib.Path(shots), cluster.host, (cluster.work / "node_modules/axe-core/axe.min.js").read_text())
        until("the newest feature level", lambda: (it := cluster.call("GET", "/meta/cluster_status"))["featureLevel"] == it["newestFeatureLevel"])
        for test in TESTS:
            name = test.__name__
            if words and not any(word in name for word in words):
                continue
            browser, began = Browser(chromium), time.monotonic()
            try:
                test(cluster, browser)
                problems = browser.problems()
                assert not problems, f"the console says {problems}"
                print(f"ok      {name}  ({time.monotonic() - began:.1f} s)", flush=True)
            except Exception as error:
                # The driver's native stack trace would push the test's name out of CI's summary.
                if isinstance(error, WebDriverException):
                    error.stacktrace = None
                browser.shot(f"failed-{name}")
                failed.append(f"{traceback.format_exc()[-1500:]}failed: {name}\n")
                print(f"FAILED  {name}\n{traceback.format_exc()}\nat {browser.path()}:\n{browser.text()[:1500]}", flush=True)
            finally:
                browser.quit()
    finally:
        if chromium:
            chromium.quit()
        if failed:
            print(*(replica.tail() for replica in cluster.replicas), sep="\n")
    if failed:
        sys.exit("".join(failed))


main()
