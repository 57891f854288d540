// The cluster: its members as the answering replica knows them, its disk, and what is wrong in words.

import { act, confirm, dialog, fill, h, header, region, toast } from "./dom.js";
import { get, may, me, post, remove } from "./api.js";
import { bytes, counted, number, time } from "./format.js";
import { plain } from "./messages.js";
import { lookUpNames } from "./names.js";
import { plot, seconds } from "./plot.js";
import { recentSamples } from "./samples.js";
import { bus, follow, status } from "./watch.js";
import { sited } from "./site.js";

const PLOTTED_MS = 8 * 60 * 60 * 1000;

const main = document.getElementById("main");
const title = h("div.title", h("h1", "Cluster"));
const warnings = h("div");
const members = h("tbody");
const facts = h("section.card", { "aria-label": "This replica" });
const disk = h("section.card", { "aria-label": "Disk" });
const lately = h("div.cards.pairs");
let drawn = "";
let names = new Map();
let interval = 30;
const perMinute = (count) => (count * 60) / interval;
const plots = [
  plot("Jobs per minute", [
    { name: "finished", kind: "good", of: (it) => perMinute(Object.values(it.ended).reduce((sum, count) => sum + count, 0)) },
    { name: "submitted", kind: "busy", of: (it) => perMinute(it.submitted) }]),
  plot("Failures per minute", [{ name: "failed", kind: "bad", of: (it) => perMinute((it.ended.error ?? 0) + (it.ended.worker_dead ?? 0) + (it.ended.worker_shutdown ?? 0)) }]),
  plot("Longest wait", [{ name: "wait", kind: "warn", of: (it) => it.oldestDueMs }], seconds),
  plot("Waiting and running jobs", [
    { name: "waiting", kind: "warn", of: (it) => it.due },
    { name: "running", kind: "busy", of: (it) => it.running }]),
];
fill(lately, plots);

fill(main, title, h("div.stack", warnings,
  region("div.scroll", "Members", h("table", h("caption.aside", "Members"),
    h("thead", h("tr", ["Replica", "Role", "Status", "Lag", "Disk", "Version", "Client address", "Peer address"].map(header), header(h("span.aside", "Operations")))), members)),
  me.role && h("section", { "aria-labelledby": "lately-title" }, h("h2.apart", { id: "lately-title" }, "Recent activity"), lately),
  h("div.cards.pairs", facts, disk)));

function draw() {
  const { cluster } = status;
  if (!cluster) return;
  const state = JSON.stringify(cluster);
  if (state === drawn) return;
  drawn = state;
  const health = cluster.replica_health ?? {};
  fill(title, h("h1", "Cluster"), h("span.faint", cluster.leaderID ? ["led by ", h("code", cluster.leaderID), `, term ${cluster.term}`] : h("b.warn", "no leader")),
    h("div.buttons", may("InviteReplica") && act("Invite a replica", {}, invite)));
  const wrong = [...cluster.warnings, ...(cluster.clusterWarnings ?? [])];
  fill(warnings, !me.role ? h("p.faint", "Warnings and activity graphs cover all teams, so they need a role in the whole cluster.") : wrong.length === 0 ? h("p.pill.good", "This replica reports no problems.") : h("ul.card", wrong.map((it) => h("li.warn", plain(it)))));
  fill(members, cluster.members.map((member) => row(cluster, member, health[member.id])));
  lookUpNames(cluster.members.map((it) => it.id)).then((found) => {
    if ([...found].every(([id, name]) => (names.get(id) ?? id) === name)) return;
    names = found;
    drawn = "";
    draw();
  });
  fill(facts, h("h2", "Replica ", h("code", cluster.replicaID)), h("dl.facts",
    h("dt", "Version"), h("dd", cluster.version),
    h("dt", "Role"), h("dd", cluster.leaderID === cluster.replicaID ? "leader" : "follower"),
    h("dt", "Last entry"), h("dd.num", number(cluster.lastLogIndex)),
    h("dt", "Committed"), h("dd.num", number(cluster.committedIndex)),
    h("dt", "Applied"), h("dd.num", number(cluster.appliedIndex))));
  const room = cluster.disk;
  if (!room) return void fill(disk, h("h2", "Disk"), h("p.faint", "No disk information."));
  const used = room.totalBytes - room.freeBytes;
  const bar = h("span.fill");
  bar.style.width = `${(used / room.totalBytes) * 100}%`;
  fill(disk, h("h2", "Disk"), h("div.meter", { role: "img", "aria-label": `${bytes(used)} of ${bytes(room.totalBytes)} in use` }, h("span.gauge", bar), h("span.num", `${bytes(room.freeBytes)} free`)),
    h("dl.facts", h("dt", "Log"), h("dd.num", bytes(room.logBytes)), h("dt", "State and history"), h("dd.num", bytes(room.stateBytes)), h("dt", "Disk size"), h("dd.num", bytes(room.totalBytes))));
}

function row(cluster, member, health) {
  const isUnknown = member.isReachable === undefined;
  const page = member.clientAddress && `${location.protocol}//${member.clientAddress}${sited("/cluster")}`;
  return h("tr",
    h("td", h("code", member.id), (names.get(member.id) ?? member.id) !== member.id && ` ${names.get(member.id)}`, member.id === cluster.replicaID && h("span.faint", " (this replica)")),
    h("td", member.isLeader ? h("b", "leader") : member.isVoter ? "follower" : "learner"),
    h("td", health === "OK" ? h("span.pill.good", "healthy") : isUnknown ? h("span.faint", "unknown") : h("span.pill.bad", plain(health))),
    h("td.num", member.lag === undefined ? h("span.faint", "–") : counted(member.lag, "entry", "entries")),
    h("td.num", room(member)),
    h("td.num", member.version ?? h("span.faint", "–")),
    h("td", page ? h("a", { href: page }, h("code", member.clientAddress)) : h("span.faint", "–")),
    h("td", h("code", member.peerAddress)),
    h("td.acts",
      may("TransferLeader") && !member.isLeader && member.isVoter && health === "OK" && act("Make leader", { kind: "small", "aria-label": `Make leader: ${member.id}` }, async () => { await post(`/meta/members/${member.id}/lead`); toast(`${member.id} is now the leader.`); }),
      may("RemoveReplica") && cluster.leaderID && cluster.members.some((it) => it.isVoter && it !== member) && act("Remove", { kind: "small", "aria-label": `Remove ${member.id}` }, async () => {
        if (await confirm(`Remove replica ${member.id}?`, "This cannot be undone: its ID is never reused, and its worker gets no more jobs. If it still has some, remove it again when they have finished.", "Remove")) await remove(`/meta/members/${member.id}`);
      })));
}

// What is left of a member's disk, as it said itself.
function room(member) {
  if (!member.diskTotalBytes) return h("span.faint", "–");
  const left = member.diskFreeBytes / member.diskTotalBytes;
  return h(left < 0.1 ? "span.warn" : "span", `${bytes(member.diskFreeBytes)} free (${Math.floor(left * 100)} %)`);
}

async function invite() {
  const { invitation, expiresAt } = await post("/meta/invitations", {});
  dialog("Invitation for one new replica", h("p", "This secret is shown only once and is valid until ", time(expiresAt), ":"),
    h("pre.secret", { tabindex: "0" }, invitation), h("p", "Save it to a file on the new replica's host, then run:"),
    h("pre", { tabindex: "0" }, "stint cluster join --config FILE --invitation-file FILE\nstint serve --config FILE"));
}

follow([], async () => {
  const { samples, intervalSeconds } = await recentSamples(PLOTTED_MS);
  interval = intervalSeconds;
  for (const it of plots) it.show(samples);
});

bus.addEventListener("status", draw);
draw();
get("/meta/cluster_status").then((cluster) => { status.cluster ??= cluster; draw(); }).catch(() => {});
