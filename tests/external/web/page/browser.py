"""Drives Chromium for the tests."""

import base64
import json
import os
import time
import urllib.request

import websocket
from selenium import webdriver
from selenium.webdriver.chrome.service import Service

from cluster import until

# Delays half of all requests and responses, which reorders them.
SLOW = """{
  const real = fetch;
  const delay = () => new Promise((done) => setTimeout(done, Math.random() < 0.5 ? 0 : Math.random() * 700));
  window.fetch = async (...all) => { await delay(); const answer = await real(...all); await delay(); return answer; };
}"""


class Chromium:
    """One browser process for all tests, because starting it takes longer than most of them."""

    def __init__(self, shots, host, axe):
        self.shots, self.axe = shots, axe
        options = webdriver.ChromeOptions()
        # Skip the browser's own windows and menus, which take longer than the pages.
        # Bypass the wrapper in /usr/bin, which leaves the browser running when it is killed.
        options.binary_location = "/usr/lib/chromium/chromium-headless-shell"
        # The certificates come from a test CA, and CI runs as root.
        for argument in ["--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--ignore-certificate-errors"]:
            options.add_argument(argument)
        # No test leaves this machine, and network lookups take time.
        for argument in ["--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-default-apps", "--disable-extensions"]:
            options.add_argument(argument)
        # Fewer processes: starting them and passing messages between them costs as much as some pages.
        for argument in ["--in-process-gpu", "--enable-features=NetworkServiceInProcess2", "--disable-site-isolation-trials", "--disable-features=SpareRendererForSitePerProcess,RenderDocument,BackForwardCache,ProactivelySwapBrowsingInstance"]:
            options.add_argument(argument)
        # One renderer for all tests keeps its compiled scripts.
        for argument in ["--renderer-process-limit=1", "--disable-smooth-scrolling"]:
            options.add_argument(argument)
        # No page lives long enough to repay an optimizing compiler or frequent garbage collection.
        options.add_argument("--js-flags=--no-maglev --no-turbofan --min-semi-space-size=32 --no-flush-bytecode --single-threaded-gc")
        # Aliases of the same replicas, which the browser treats as other origins.
        options.add_argument(f"--host-resolver-rules=MAP browser-*.test {host}")
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(options=options, service=Service("/usr/bin/chromedriver"))
        self.driver.set_script_timeout(60)
        self.home = self.driver.current_window_handle
        place = self.driver.capabilities["goog:chromeOptions"]["debuggerAddress"]
        with urllib.request.urlopen(f"http://{place}/json/version") as answer:
            address = json.load(answer)["webSocketDebuggerUrl"]
        self.socket = websocket.create_connection(address, timeout=60, suppress_origin=True)
        self.asked = 0

    def ask(self, method, **parameters):
        """Sends a command to the browser itself, not to a page."""
        self.asked += 1
        self.socket.send(json.dumps({"id": self.asked, "method": method, "params": parameters}))
        while (answer := json.loads(self.socket.recv())).get("id") != self.asked:
            pass
        assert "result" in answer, answer
        return answer["result"]

    def quit(self):
        self.socket.close()
        self.driver.quit()


class Browser:
    """The windows of one test. They start without cookies or storage, and share only caches with earlier tests."""

    def __init__(self, chromium):
        self.chromium, self.driver, self.shots = chromium, chromium.driver, chromium.shots
        self.context, self.origins = {}, set()
        self.driver.get_log("browser")
        self.window()

    def window(self):
        """Opens a window and switches to it."""
        target = self.chromium.ask("Target.createTarget", url="about:blank", newWindow=True, **self.context)
        self.driver.switch_to.window(target["targetId"])
        if "STINT_PAGE_SLOW" in os.environ:
            self.driver.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument", {"source": SLOW})
        self.look()

    def private_window(self) -> None:
        """Opens a window with empty caches."""
        self.context = self.chromium.ask("Target.createBrowserContext")
        self.window()

    def windows(self):
        return [it for it in self.driver.window_handles if it != self.chromium.home]

    def look(self, width=1280, height=860, dark=False):
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)
        features = [{"name": "prefers-color-scheme", "value": "dark" if dark else "light"}]
        # Without a GPU, animating a running job's icon would use the CPU 60 times a second.
        features.append({"name": "prefers-reduced-motion", "value": "reduce"})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": features})

    def quit(self):
        self.driver.switch_to.window(self.chromium.home)
        for window in self.windows():
            self.chromium.ask("Target.closeTarget", targetId=window)
        if self.context:
            self.chromium.ask("Target.disposeBrowserContext", **self.context)
        until("the pages and their watcher to end", lambda: len(self.chromium.ask("Target.getTargets")["targetInfos"]) == 1)
        self.chromium.ask("Storage.clearCookies")
        for origin in self.origins:
            self.driver.execute_cdp_cmd("Storage.clearDataForOrigin", {"origin": origin, "storageTypes": "local_storage"})

    def go(self, url):
        self.origins.add("/".join(url.split("/")[:3]))
        self.driver.get(url)

    def sign_in(self, url, secret, place=None):
        """Sets the session cookie directly and opens a page, by default the job list. The sign-in form has its own test."""
        cookie = {"name": "__Host-stint", "value": secret, "url": url, "path": "/", "secure": True, "httpOnly": True, "sameSite": "Lax"}
        # Otherwise a request of the previous user's page could be sent with this user's cookie.
        self.driver.get("about:blank")
        assert self.driver.execute_cdp_cmd("Network.setCookie", cookie)["success"]
        if place:
            return self.go(url + place)
        self.go(f"{url}/jobs")
        until("the list of jobs", lambda: self.path() == "/jobs" and self.has("table.jobs"))

    def path(self):
        return self.js("return location.pathname + location.search")

    def js(self, script, *arguments):
        return self.driver.execute_script(script, *arguments)

    def find(self, selector):
        return until(selector, lambda: self.js("return document.querySelector(arguments[0])", selector))

    def all(self, selector):
        return self.js("return [...document.querySelectorAll(arguments[0])]", selector)

    def has(self, selector):
        return self.js("return document.querySelector(arguments[0]) !== null", selector)

    def text(self, selector="body"):
        return self.js("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def until_text(self, words, selector="body"):
        until(f"{words!r} in {selector}", lambda: words in self.text(selector) or None)

    def click(self, selector, words=None):
        """Finds and clicks an element in one step, because a live page may redraw it in between."""
        script = """
            const [selector, words] = arguments;
            const all = [...document.querySelectorAll(selector)].filter((it) => !it.disabled && !it.ariaDisabled && it.checkVisibility());
            const found = all.find((it) => !words || it.textContent.includes(words) || it.ariaLabel?.includes(words));
            found?.click();
            return Boolean(found);
        """
        until(f"{selector} with {words!r} to click", lambda: self.js(script, selector, words))

    def click_twice(self, selector, words, pause=0.45):
        """Clicks the place of an element twice with the pointer, whatever is there the second time."""
        script = """
            const [selector, words, at] = arguments;
            const all = [...document.querySelectorAll(selector)].filter((it) => !it.disabled && !it.ariaDisabled && it.checkVisibility());
            const found = all.find((it) => it.textContent.includes(words));
            if (at) return found?.contains(document.elementFromPoint(at.x, at.y));
            found?.scrollIntoView({ block: "center" });
            const box = found?.getBoundingClientRect();
            return box && { x: box.x + box.width / 2, y: box.y + box.height / 2 };
        """

        def aim():
            """Moves the pointer onto the element. From then on, the page must keep it there."""
            if place := self.js(script, selector, words, None):
                # A key ends the previous gesture, as moving the hand would.
                self.driver.execute_cdp_cmd("Input.dispatchKeyEvent", {"type": "rawKeyDown", "key": "Shift"})
                self.pointer("mouseMoved", place)
            return place and self.js(script, selector, words, place) and place

        place = until(f"{selector} with {words!r} to click", aim)
        self.twice("Input.dispatchMouseEvent", [{"type": it, "button": "left", "clickCount": 1, **place} for it in ("mousePressed", "mouseReleased")], pause)
        # A list does not change under the pointer.
        self.pointer("mouseMoved", {"x": 0, "y": 0})

    def pointer(self, kind: str, place: dict[str, float]) -> None:
        button = {} if kind == "mouseMoved" else {"button": "left", "clickCount": 1}
        self.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": kind, **button, **place})

    def enter_twice(self, pause=0.1):
        key = {"key": "Enter", "code": "Enter", "windowsVirtualKeyCode": 13}
        self.driver.execute_cdp_cmd("Input.dispatchKeyEvent", {"type": "rawKeyDown", "key": "Shift"})
        self.twice("Input.dispatchKeyEvent", [{"type": "keyDown", "text": "\r", **key}, {"type": "keyUp", **key}], pause)

    def twice(self, method, events, pause):
        """The events carry their times, as those of a device do, so a busy machine cannot stretch the pause."""
        began = time.time()
        for at in (began, began + pause):
            time.sleep(max(0, at - time.time()))
            for event in events:
                self.driver.execute_cdp_cmd(method, {**event, "timestamp": at})

    def fill(self, selector, text):
        element = self.find(selector)
        element.clear()
        element.send_keys(text)

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def shot(self, name):
        image = self.driver.execute_cdp_cmd("Page.captureScreenshot", {"optimizeForSpeed": True})
        (self.shots / f"{name}.png").write_bytes(base64.b64decode(image["data"]))

    def problems(self):
        """Returns console messages about scripts and the content security policy, but not network errors."""
        entries = [it for it in self.driver.get_log("browser") if it["level"] == "SEVERE"]
        return [it["message"] for it in entries if it["source"] != "network"]

    def axe(self, what):
        """Asserts that axe finds nothing serious or critical."""
        if not self.js("return typeof axe === 'object'"):
            # Run through CDP, so that the page's content security policy does not block it.
            self.driver.execute_cdp_cmd("Runtime.evaluate", {"expression": self.chromium.axe})
        script = """
            const [done] = arguments;
            // The other rules can only find lesser issues.
            const lesser = axe._audit.rules.filter((it) => ["minor", "moderate"].includes(it.impact));
            const rules = Object.fromEntries(lesser.map((it) => [it.id, { enabled: false }]));
            // Speech input needs a name that contains the visible text. axe does not check that by default.
            rules["label-content-name-mismatch"] = { enabled: true };
            // Failures are reported by their HTML, so axe need not compute a selector for each element.
            axe.run({ resultTypes: ["violations"], rules, selectors: false }).then(({ violations }) => done({ violations }), (error) => done(String(error)));
        """
        results = self.driver.execute_async_script(script)
        assert isinstance(results, dict), results
        serious = [it for it in results["violations"] if it["impact"] in ("serious", "critical")]
        told = [(it["id"], it["impact"], [node["html"][:140] for node in it["nodes"][:3]], it["nodes"][0]["failureSummary"]) for it in serious]
        assert not told, f"{what}: {json.dumps(told, indent=1)}"
