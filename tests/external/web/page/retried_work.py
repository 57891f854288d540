"""Compares a job's page and the job list with the model of tests/external/clients/work.py."""

import pathlib
import tempfile
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import harness
import work
from browser import Browser, Chromium
from cluster import Cluster, until
from work_interfaces import LATER, NOT_OFFERED, TIMEOUT_SECONDS, Interface

# While the browser shows one case, the other threads prepare and verify theirs.
THREADS = 3
LATEST_STATUS = "#outcome [data-name=latest] + .pill, main:not(:has([data-name=latest])) .title .pill"
TRIES = """
    const ends = { "exit 0": "done", "exit 1": "error" };
    return [...document.querySelectorAll("#tries tbody td:nth-child(2)")]
        .map((it) => it.querySelector(".pill")?.classList[1] ?? ends[it.textContent] ?? it.textContent);
"""
# Notes when the page has an answer to a change.
WATCH = """
    const real = fetch;
    sessionStorage.removeItem("answered");
    window.isWatched = true;
    window.fetch = async (url, init) => {
        const answer = await real(url, init);
        if (init.method !== "GET") sessionStorage.setItem("answered", answer.status);
        return answer;
    };
"""


class Screen:
    """A view of the page in a browser, which the views take turns to use."""

    def __init__(self, browser: Browser, turn: threading.Lock) -> None:
        self.browser, self.turn = browser, turn
        self.__name__ = type(self).__name__

    @contextmanager
    def opened(self, url: str, selector: str) -> Iterator[None]:
        with self.turn:
            self.browser.go(url)
            self.browser.find(selector)
            self.browser.js(WATCH)
            yield
            assert not (problems := self.browser.problems()), f"the console says {problems}"

    def status(self, selector: str) -> str:
        return str(self.browser.js("return document.querySelector(arguments[0]).classList[1]", selector))

    def press(self, control: str, *then: str, leaves: bool = False) -> str:
        """Presses a control and then others, such as a dialog's. A control that the page offers must work."""
        if not self.browser.has(control):
            return NOT_OFFERED
        for selector in (control, *then):
            self.browser.click(selector)
        if (status := self.answered()) >= 300:
            return f"offered, but refused with {status}"
        if leaves:
            until("the next page", lambda: not self.browser.js("return window.isWatched"), TIMEOUT_SECONDS)
        return "ok"

    def answered(self) -> int:
        script = "const it = sessionStorage.getItem('answered'); sessionStorage.removeItem('answered'); return it"
        return int(until("an answer", lambda: self.browser.js(script), TIMEOUT_SECONDS))


def button(name: str) -> str:
    return f".title [data-name={name}]"


class JobPage(Screen):
    def offers(self, operation: str, state: str) -> bool:
        # No form has `after`, and a deleted job has no timeline.
        return operation != "after" and (operation, state) != ("tries", "deleted")

    @contextmanager
    def showing(self, cluster: harness.Cluster, id: str) -> Iterator[None]:
        with self.opened(f"{cluster.replicas[0].url}/jobs/{id}", "#outcome .headline"):
            yield

    def __call__(self, _cluster: harness.Cluster, operation: str, _id: str) -> Any:
        browser = self.browser
        match operation:
            case "get":
                latest = browser.js("return document.querySelector('[data-name=latest]')?.pathname.split('/')[2]")
                return {"id": browser.text(".facts dd"), "latestID": latest}
            case "tries":
                return browser.js(TRIES)
            case "status":
                return self.status(LATEST_STATUS)
            case "wait":
                return self.wait()
            case "result":
                self.wait()
                return browser.text("#result:not([hidden]) pre") or None
            case "follow":
                self.wait()
                return self.outputs()
            case "delete":
                return self.press(button("delete"), "dialog button.danger", leaves=True)
            case "retry" | "again":
                return self.retry(is_again=operation == "again")
            case "update" | "retry at":
                return self.move(or_retry=operation == "retry at")
            case "correct":
                return self.correct()
        return self.press(button(operation))

    def wait(self) -> str:
        until("the end", lambda: self.status(LATEST_STATUS) not in work.UNFINISHED, TIMEOUT_SECONDS)
        return self.status(LATEST_STATUS)

    def outputs(self) -> list[str]:
        """Reads the output of the shown try, and of each later one through its link in the timeline."""
        lines = []
        for _ in range(3):
            if self.status(".title .pill") not in ("cancel", "deleted"):
                lines += until("output", lambda: self.browser.text(".lines"), TIMEOUT_SECONDS).splitlines()
            link = self.browser.js("return document.querySelector('#tries [aria-current] + tr a')?.pathname")
            if not link:
                break
            self.browser.click(f"#tries [href='{link}']")
            until("the next try", lambda link=link: self.browser.text(".facts dd") == link.removeprefix("/jobs/"))
        return lines

    def retry(self, *, is_again: bool) -> str:
        if self.browser.has(button("run-now")) and not is_again:
            return self.press(button("run-now"))
        if self.status(LATEST_STATUS) != "done":
            return self.press(button("retry"), leaves=True)
        self.browser.click(button("retry"))
        self.browser.until_text("has succeeded", "dialog")
        self.answered()
        return self.press("dialog button.danger", leaves=True) if is_again else "conflict"

    def move(self, *, or_retry: bool) -> str:
        control = button("edit" if or_retry and not self.browser.has(button("reschedule")) else "reschedule")
        if not self.browser.has(control):
            return NOT_OFFERED
        self.browser.click(control)
        # The field has the browser's time zone.
        script = """
            const [field, at] = [arguments[0], new Date(arguments[1])];
            field.value = new Date(at - at.getTimezoneOffset() * 60000).toISOString().slice(0, 16);
        """
        self.browser.js(script, self.browser.find("dialog [name=scheduledAt]"), LATER)
        return self.save()

    def save(self) -> str:
        """Sends the open form, which leads to the latest try."""
        stays = self.status(".title .pill") == "waiting"
        return self.press("dialog button.primary", leaves=not stays)

    def correct(self) -> str:
        if not self.browser.has(button("edit")):
            return NOT_OFFERED
        is_waiting = self.status(LATEST_STATUS) == "waiting"
        self.browser.click(button("edit"))
        self.browser.click("dialog button", "Add a parameter")
        self.browser.press("address", "\t", "new")
        answer = self.save()
        if is_waiting and answer == "ok":
            # "Edit parameters" keeps the time.
            self.browser.until_text("address", ".params")
            self.browser.js(WATCH)
            return self.press(button("run-now"))
        return answer


class JobList(Screen):
    """The row that a search for the id finds, and the buttons for selected rows."""

    def offers(self, operation: str, state: str) -> bool:
        # "Run now" is only on a job's page.
        has_button = operation in ("cancel", "dismiss", "delete") or (operation == "retry" and state != "waiting")
        return has_button or operation == "status"

    @contextmanager
    def showing(self, cluster: harness.Cluster, id: str) -> Iterator[None]:
        with self.opened(f"{cluster.replicas[0].url}/jobs?text={id}", "tbody tr"):
            yield

    def __call__(self, _cluster: harness.Cluster, operation: str, _id: str) -> Any:
        if operation == "status":
            return self.status("tbody .pill")
        if operation in ("cancel", "retry"):
            return self.press(f"tbody [data-name={operation}]")
        self.browser.click("tbody [data-name=pick]")
        return self.press(f".chosen [data-name={operation}]:enabled", "dialog button.danger")


def views(browser: Browser) -> list[Interface]:
    turn = threading.Lock()
    return [JobPage(browser, turn), JobList(browser, turn)]


def an_earlier_id_reaches_its_work(cluster: Cluster, browser: Browser) -> None:
    page, rows = views(browser)
    cases = [
        ("failed", "dismiss", 0, page),
        ("dismissed", "retry", 1, page),
        ("done", "result", 0, page),
        ("waiting", "cancel", 1, rows),
    ]
    with work.started(cluster.stint) as own:
        failures = work.differences(own, cases, THREADS)
        browser.driver.get("about:blank")
    assert not failures, failures


TESTS = [an_earlier_id_reaches_its_work]

if __name__ == "__main__":
    chromium = Chromium(pathlib.Path(tempfile.gettempdir()), harness.HOST, axe="")
    try:
        work.main(views(Browser(chromium)), THREADS)
    finally:
        chromium.quit()
