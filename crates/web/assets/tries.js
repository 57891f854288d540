// All tries of a piece of work, with their attempts, on one timeline.

import { fill, h, header, region } from "./dom.js";
import { clock, counted, ending, pill, span, time } from "./format.js";
import { plain } from "./messages.js";
import { namer, workerLink } from "./names.js";
import { usage } from "./progress.js";
import { ago } from "./time.js";

/**
 * @import { Attempt } from "./jobtypes.js"
 * @typedef {{id: string, status: string, scheduledAt: string, attempts?: Attempt[]}} Try
 */

// The width of the shortest bar, in percent.
const BAR_WIDTH_MIN = 0.8;

/**
 * @param {HTMLElement} card
 * @param {Try[]} tries Oldest first.
 * @param {string} shownID The try whose output and details are on the page.
 */
export function drawTries(card, tries, shownID) {
  const all = tries.flatMap((it) => it.attempts ?? []);
  card.hidden = all.length === 0 && tries.length < 2;
  const begin = Math.min(Date.parse(tries[0].scheduledAt), ...all.map((it) => Date.parse(it.startedAt)));
  const end = Math.max(begin + 1, ...all.map((it) => (it.endedAt ? Date.parse(it.endedAt) : Date.now())));
  const percent = (/** @type {string | undefined} */ at) => (at ? ((Date.parse(at) - begin) / (end - begin)) * 100 : 100);
  const name = namer(all);

  /** @param {Attempt} it */
  function cells(it) {
    const bar = h(`span.bar.${it.end === "" ? "runs" : it.exitCode === 0 ? "good" : "bad"}`);
    bar.style.left = `${Math.min(percent(it.startedAt), 100 - BAR_WIDTH_MIN)}%`;
    bar.style.width = `${Math.max(percent(it.endedAt) - percent(it.startedAt), BAR_WIDTH_MIN)}%`;
    return [h("td", h("span", { title: [`lease ${it.lease}`, ...usage(it).map((one) => `${one.name} ${one.text}`)].join("\n") }, ending(it)), it.end !== "exited" && it.reason && h("span.why", plain(it.reason))),
      h("td.num", time(it.startedAt)), h("td.num", it.endedAt ? span(Date.parse(it.endedAt) - Date.parse(it.startedAt)) : ago(it.startedAt)),
      h("td.wide-only", workerLink(it.workerID, name(it))), h("td.track", { "aria-hidden": "true" }, h("span.rail", bar))];
  }

  const rows = tries.map(({ id, status, scheduledAt, attempts = [] }, place) => {
    const label = id === shownID ? h("b", `Try ${place + 1}`) : h("a", { href: `/jobs/${id}` }, `Try ${place + 1}`);
    const props = { "aria-current": id === shownID && tries.length > 1 && "true" };
    if (attempts.length === 0) return h("tr", props, h("td", label), h("td", pill(status)), h("td.faint", { colspan: 4 }, status === "waiting" && ["due at ", time(scheduledAt)]));
    return attempts.map((it) => h("tr", props, h("td", label, attempts.length > 1 && h("span.faint", `, attempt ${it.number}`)), cells(it)));
  });
  const used = usage(tries.find((it) => it.id === shownID)?.attempts?.at(-1));
  const scale = [begin, end].map((it) => clock(new Date(it).toISOString())).join(" – ");
  const area = region("div.scroll.bare", "Table of tries", h("table.attempts", h("thead", h("tr", [counted(tries.length, "try", "tries"), "Outcome", "Started", "Duration"].map(header),
    h("th.wide-only", { scope: "col" }, "Worker"), h("th.track", { scope: "col" }, scale))), h("tbody", rows)));
  const scrolled = card.firstElementChild?.scrollTop;
  fill(card, area, used.length > 0 && h("p.usage.faint", used.map((it) => h("span", `${it.name} `, h("b", it.text)))));
  area.scrollTop = scrolled ?? Math.max(0, (area.querySelector("[aria-current]")?.offsetTop ?? 0) - area.clientHeight / 2);
}
