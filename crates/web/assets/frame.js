// What is around every page: how the replica and its cluster are, and the keys.

import { dialog, fill, h, toast } from "./dom.js";
import { isSigningOut, me } from "./api.js";
import { bus, status } from "./watch.js";
import { counted, roles } from "./format.js";
import { plain } from "./messages.js";
import "./session.js";
import { go } from "./site.js";
import { isUTC, switchZone } from "./zone.js";

const banners = document.getElementById("banners");
const health = document.getElementById("health");
let shown = "";
let wasWell = true;

const role = document.getElementById("role");
if (role) fill(role, roles(me).join(", ")).title = role.textContent;

health.after(h("button.quiet", { type: "button", id: "zone", title: `Switch to ${isUTC ? "local time" : "UTC"}`, onclick: switchZone }, isUTC ? "UTC" : "Local time"));

// On a phone, the navigation is wider than the screen.
const current = document.querySelector(".top [aria-current]");
current.closest("nav").scrollLeft = current.offsetLeft + (current.offsetWidth - innerWidth) / 2;

bus.addEventListener("status", show);
bus.addEventListener("problem", (event) => toast(event.detail.message, "bad"));

function show() {
  if (status.isSignedOut && me.user && !isSigningOut) return location.reload();
  const { replica, leader, cluster } = status;
  // Refused joins are on the page of the workers.
  const warnings = (cluster?.warningDetails ?? []).filter((it) => it.kind !== "refused_worker");
  const state = JSON.stringify([replica, leader, status.why, warnings, cluster?.leaderID, replica || cluster?.members]);
  if (state === shown) return;
  shown = state;
  const isWell = replica && leader;
  if (isWell && !wasWell) toast("Reconnected. The page is up to date.");
  wasWell = isWell;
  if (!replica) {
    fill(health, h("span.dot.bad"), "no replica");
    fill(banners, h("p.banner.bad", h("b", "Connection to the replica lost. "),
      "The data shown may be out of date. The page reconnects automatically. ", elsewhere(cluster)));
  } else if (!leader) {
    fill(health, h("span.dot.bad"), "no leader");
    fill(banners, h("p.banner.bad", h("b", "This replica has no leader. "),
      "Changes and updates are unavailable until one is elected, which takes a second or two if a majority is up. Details: ", plain(status.why)));
  } else {
    // A follower does not know how the others are, and says so.
    const all = cluster?.members ?? [];
    const unwell = all.filter((it) => it.isReachable !== undefined && cluster.replica_health[it.id] !== "OK").length;
    // Warnings about the jobs of one action get a count in the header instead of a banner on every page.
    const ofActions = warnings.filter((it) => it.kind === "action");
    const count = ofActions.reduce((sum, it) => sum + it.count, 0);
    fill(health, cluster && [h(`span.dot${unwell ? ".warn" : ".good"}`), unwell ? `${unwell} of ${counted(all.length, "replica")} unhealthy` : counted(all.length, "replica")],
      count > 0 && h("a.warn", { href: "/", title: ofActions.map((it) => it.text).join("\n") }, counted(count, "warning")));
    fill(banners, warnings.filter((it) => it.kind !== "action").map((it) => h("p.banner.warn", plain(it.text))));
  }
}

// Where else the same can be seen.
function elsewhere(cluster) {
  const others = (cluster?.members ?? []).filter((it) => it.id !== cluster.replicaID && it.clientAddress);
  if (!others.length) return "";
  const links = others.map((it) => [" ", h("a", { href: `${location.protocol}//${it.clientAddress}${location.pathname}${location.search}` }, it.id)]);
  return ["Open this page on another replica:", links];
}

const PLACES = { h: "/", j: "/jobs", q: "/queues", c: "/crons", a: "/actions", t: "/sets", m: "/alarms", w: "/workers", l: "/cluster", s: "/settings" };
let isGoing = false;

addEventListener("keydown", (event) => {
  const isTyping = event.target.closest?.("input, select, textarea, dialog");
  if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
  if (isGoing && PLACES[event.key]) go(PLACES[event.key]);
  isGoing = event.key === "g";
  if (event.key === "?") keys();
  if (event.key === "/") {
    const search = document.querySelector("[data-search]");
    if (search) event.preventDefault();
    search?.focus();
  }
  const key = CSS.escape(event.key);
  document.querySelector(`[data-key-press="${key}"]`)?.click();
});

function keys() {
  const all = [
    ["g then h, j, q, c, a, t, m, w, l, s", "go to overview, jobs, queues, schedules, actions, sets, alarms, workers, cluster, settings"],
    ["/", "search"],
    ["n", "new job, schedule, action or token"],
    ["s, e, f", "in job output: start, end, follow"],
    ["Tab, Enter, Space", "move between controls and activate them"],
    ["Esc", "close a dialog or menu"],
  ];
  dialog("Keyboard shortcuts", h("dl.keys", all.map(([key, what]) => [h("dt", h("kbd", key)), h("dd", what)])));
}
