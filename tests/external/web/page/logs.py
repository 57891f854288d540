"""Tests the display of job output."""

from selenium.webdriver.common.action_chains import ActionChains
from selenium.webdriver.common.keys import Keys

from browser import Browser
from cluster import IS_LONG, Cluster, until


def log_viewer_follows_and_searches_output(cluster, browser):
    job = cluster.submit("talk", parameters={"lines": "60"})
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("line 5 of talk", ".log")
    browser.until_text("following", ".output")
    browser.until_text("line 59 of talk", ".log")
    browser.until_text("succeeded", ".title")
    color = browser.js("return getComputedStyle(document.querySelector('.line .c-2')).color")
    assert color != browser.js("return getComputedStyle(document.querySelector('.line')).color"), color
    assert "\x1b" not in browser.text(".log")
    errors = browser.js("return [...document.querySelectorAll('.line.stderr')].map((it) => it.textContent)")
    assert errors == [f"complaint {number}" for number in range(3, 60, 10)], errors
    browser.find(".output [type=search]").send_keys("complaint 4", Keys.ENTER)
    browser.until_text("of 1", ".output")
    assert "complaint 43" in browser.find(".line.current").text
    assert browser.find(".line").get_attribute("data-n").strip() == "1"
    browser.fill(".output [type=search]", "l")
    browser.until_text("1 of 66", ".output")
    browser.click(".output button", "Previous match")
    browser.until_text("66 of 66", ".output")
    browser.js("const it = document.querySelector('[aria-label=\"Output stream\"]'); it.value = 'stderr'; it.dispatchEvent(new Event('change'))")
    browser.until_text("6 matches", ".output")
    until("the complaints alone", lambda: len(browser.all(".line")) == 6)
    browser.shot("output")


def log_viewer_pages_wraps_and_downloads_output(cluster, browser):
    job = cluster.submit("flood", parameters={"n": "25000"})
    cluster.until_status(job, "done")
    folder = cluster.work / "downloads"
    browser.driver.execute_cdp_cmd("Page.setDownloadBehavior", {"behavior": "allow", "downloadPath": str(folder)})
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("25000", ".log")
    browser.until_text("lines 24,001 to 25,000 of 25,000", ".output")
    browser.click(".log button", "Earlier lines: 24,000")
    browser.until_text("lines 14,001 to 25,000", ".output")
    browser.click(".output button", "Start")
    browser.until_text("\n2\n", ".log")
    browser.until_text("lines 1 to 10,000 of 25,000", ".output")
    browser.click(".log button", "Later lines")
    browser.until_text("lines 1 to 20,000", ".output")
    browser.click(".log button", "Later lines")
    browser.until_text("25,000 lines", ".output")
    assert not browser.has(".log .more:not([hidden])")
    browser.click(".output button", "Download")
    text = "".join(f"{number}\n" for number in range(1, 25001))
    until("the whole file", lambda: (folder / f"{job}.log").read_text() == text)

    job = cluster.submit("say", parameters={"text": "word " * 300 + "end"})
    cluster.until_status(job, "done")
    browser.go(f"{cluster.url(0)}/jobs/{job}")
    browser.until_text("word", ".log")
    beyond = lambda: browser.js("const it = document.querySelector('.log'); return it.scrollWidth - it.clientWidth")
    assert beyond() > 500, beyond()
    browser.click(".output .check input")
    until("no line to go beyond the edge", lambda: beyond() <= 0)
    assert browser.js("return document.querySelector('.line').offsetHeight > 2 * parseFloat(getComputedStyle(document.querySelector('.lines')).lineHeight)")


def log_viewer_stays_responsive_with_100k_lines(cluster, browser):
    job = cluster.submit("flood", parameters={"n": "100000"})
    cluster.until_status(job, "done")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("100000", ".log")
    browser.js("const it = document.querySelector('[aria-label=\"Number of lines\"]'); it.value = '100000'; it.dispatchEvent(new Event('change'))")
    browser.until_text("100,000 lines", ".output")
    elements = browser.js("return document.querySelectorAll('.line').length")
    assert elements < 3000, f"{elements} of them are elements"
    # Scroll through all output and measure the slowest frames.
    frames = 120 if IS_LONG else 30
    script = """
        const [frames, done] = arguments;
        const log = document.querySelector(".log");
        const times = [];
        let frame = 0;
        let last = performance.now();
        function step(now) {
          times.push(now - last);
          last = now;
          log.scrollTop = (log.scrollHeight * frame) / frames;
          frame += 1;
          if (frame < frames) requestAnimationFrame(step);
          else done(times.sort((a, b) => a - b));
        }
        requestAnimationFrame(step);
    """
    browser.press("f")
    times = browser.driver.execute_async_script(script, frames)
    print(f"        frames of 100,000 lines: median {times[frames // 2]:.0f} ms, 95 % {times[frames * 95 // 100]:.0f} ms, worst {times[-1]:.0f} ms")
    browser.click(".output button", "Start")
    until("the first line", lambda: browser.js("return document.querySelector('.log').scrollTop") == 0)
    browser.until_text("\n2\n", ".log")
    browser.click(".output button", "End")
    browser.until_text("100000", ".log")
    elements = until("few elements", lambda: (count := browser.js("return document.querySelectorAll('.line').length")) < 3000 and count)
    assert elements > 20
    # After the user drags the scroll bar, new lines must not scroll back to the end.
    browser.find("[aria-pressed=true]")
    log = browser.find(".log")
    ActionChains(browser.driver).move_to_element_with_offset(log, log.size["width"] // 2 - 6, 0).click().perform()
    browser.find("[aria-pressed=false]")


def bidi_controls_cannot_reorder_the_page(cluster, browser):
    job = cluster.submit("say", parameters={"text": "left\u202eright"})
    cluster.until_status(job, "done")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("left\ufffdright", ".log")
    assert "\u202e" not in browser.js("return document.body.textContent")


def search_reads_the_visible_text_of_the_whole_output(cluster: Cluster, browser: Browser) -> None:
    script = r"printf '\033[?25l\033[31mERROR:\033[0m disk full\n'; seq 5000; printf '\033[32mone\ntwo\033[0m\n'"
    text = f"set = 'paint'\n[actions.paint]\nshell = '''{script} '''\n"
    text += f"[actions.twice]\nshell = 'echo try; test -e {cluster.work}/tried || {{ touch {cluster.work}/tried; sleep 600; }}'\n"
    cluster.call("POST", "/declarations", {"text": text})
    job = cluster.submit("paint")
    cluster.until_status(job, "done")
    browser.sign_in(cluster.url(0), cluster.secrets["viewer"], f"/jobs/{job}")
    browser.until_text("two", ".log")
    assert [it.text for it in browser.all(".line .c-2")] == ["one", "two"]
    browser.fill(".output [type=search]", "error: Disk")
    browser.until_text("1 of 1", ".output")
    assert browser.text(".line.current") == "ERROR: disk full"
    assert browser.js("return [...document.querySelectorAll('mark')].map((it) => it.textContent).join('')") == "ERROR: disk"
    browser.fill(".output [type=search]", "32m")
    browser.until_text("no matches", ".output")

    job = cluster.submit("twice")
    browser.go(f"{cluster.url(0)}/jobs/{job}")
    browser.until_text("try", ".log")
    until("its mark", (cluster.work / "tried").exists)
    worker = cluster.call("GET", f"/jobs/{job}")["workerID"]
    cluster.call("POST", f"/workers/{worker}/drain", {"limit": "1s"})
    cluster.until_status(job, "done")
    cluster.call("POST", f"/workers/{worker}/resume")
    browser.find(".line[data-attempt='2']")
    assert len(browser.all(".line[data-attempt]")) == 1
    browser.js("document.querySelector('.log').scrollIntoView()")
    browser.shot("second-attempt")
    cluster.call("POST", "/declarations", {"text": 'set = "paint"', "prune": True})


TESTS = [search_reads_the_visible_text_of_the_whole_output, bidi_controls_cannot_reorder_the_page, log_viewer_follows_and_searches_output, log_viewer_pages_wraps_and_downloads_output, log_viewer_stays_responsive_with_100k_lines]
