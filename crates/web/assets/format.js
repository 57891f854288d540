// Values as people read them.

import { h } from "./dom.js";
import { isUTC, offset } from "./zone.js";

const pad = (number) => String(number).padStart(2, "0");
const MONTHS = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

// A time as short as it can be, in the chosen zone.
export function clock(text) {
  const [time, now] = [new Date(text).getTime(), Date.now()].map((at) => new Date(at - offset(at)));
  const hours = `${pad(time.getUTCHours())}:${pad(time.getUTCMinutes())}:${pad(time.getUTCSeconds())}`;
  const [day, today] = [time, now].map((it) => `${MONTHS[it.getUTCMonth()]} ${it.getUTCDate()}`);
  if (time.getUTCFullYear() !== now.getUTCFullYear()) return `${day} ${time.getUTCFullYear()} ${hours}`;
  return day === today ? hours : `${day} ${hours}`;
}

// The same as an element, which says the whole of it in UTC to whoever points at it.
export function time(text) {
  return text ? h("time", { datetime: text, title: text }, clock(text)) : h("span.faint", "–");
}

const clocks = new Map();

// The clock of a time zone. Browsers may not know one that the cluster knows: then it is that of UTC, and says so.
function clockOf(zone) {
  if (!clocks.has(zone)) {
    const shown = { weekday: "short", year: "numeric", month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23" };
    try {
      clocks.set(zone, { zone, format: new Intl.DateTimeFormat("en-US", { ...shown, timeZone: zone }) });
    } catch {
      clocks.set(zone, { zone: "UTC", format: new Intl.DateTimeFormat("en-US", { ...shown, timeZone: "UTC" }) });
    }
  }
  return clocks.get(zone);
}

// The zone by whose clock times are shown where this one is wanted; none is UTC.
export const shownZone = (zone) => clockOf(zone || "UTC").zone;

// A time by the clock of a zone: Fri Dec 25 03:30:00.
export function zoned(text, zone, isLabeled = isUTC) {
  const date = new Date(text);
  const at = Object.fromEntries(clockOf((!isUTC && zone) || "UTC").format.formatToParts(date).map(({ type, value }) => [type, value]));
  const year = Number(at.year) === new Date().getFullYear() ? "" : ` ${at.year}`;
  return h("time", { datetime: text, title: isUTC ? text : `${text}, local time ${clock(text)}` }, `${at.weekday} ${at.month} ${at.day}${year} ${at.hour}:${at.minute}:${at.second}`, isLabeled && ` ${shownZone(!isUTC && zone)}`);
}

// How long something took: 350 ms, 12.4 s, 3 m 05 s, 2 h 04 m, 3 d 4 h.
export function span(ms) {
  if (ms < 0) return `−${span(-ms)}`;
  if (ms < 1000) return `${Math.round(ms)} ms`;
  const seconds = ms / 1000;
  if (seconds < 60) return `${seconds < 10 ? seconds.toFixed(1) : Math.floor(seconds)} s`;
  const whole = Math.floor(seconds);
  if (whole < 3600) return `${Math.floor(whole / 60)} m ${pad(whole % 60)} s`;
  if (whole < 86400) return `${Math.floor(whole / 3600)} h ${pad(Math.floor((whole % 3600) / 60))} m`;
  return `${Math.floor(whole / 86400)} d ${Math.floor((whole % 86400) / 3600)} h`;
}

export function bytes(count) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (count >= 1024 && unit < units.length - 1) {
    count /= 1024;
    unit += 1;
  }
  return `${count < 10 && unit > 0 ? count.toFixed(1) : Math.round(count)} ${units[unit]}`;
}

export const number = (count) => count.toLocaleString("en-US");

// How many there are of something: 1 job, 2 jobs.
export const counted = (count, one, many = `${one}s`) => `${number(count)} ${count === 1 ? one : many}`;

// The beginning of an id, by which people tell a job from these others, and by which it is found: the
// millisecond of its creation, and more where others were created in the same one.
export function short(id, among = []) {
  let length = 13;
  while (among.some((other) => other !== id && other.startsWith(id.slice(0, length)))) length += 1;
  return id.slice(0, length);
}

const STATUSES = {
  waiting: "waiting",
  running: "running",
  done: "succeeded",
  error: "failed",
  cancel: "canceled",
  cancel_request: "canceling",
  worker_dead: "worker died",
  worker_shutdown: "worker stopped",
  worker_resurrection: "worker returned",
  deleted: "deleted",
};

export const statusName = (status) => STATUSES[status] ?? status;

export function pill(status) {
  return h(`span.pill.${status}`, statusName(status));
}

// Amounts by name: scan 1, memory 4.
export function amounts(map) {
  const pairs = Object.entries(map ?? {});
  return pairs.length ? pairs.map(([name, amount]) => `${name} ${amount}`).join(", ") : "none";
}

// A token's rights, such as "viewer, admin in data".
export function roles({ role, teams = {}, actions = [] }) {
  return [role, ...Object.entries(teams).map(([team, it]) => `${it} in ${team}`), ...actions.map((it) => `submits ${it}`)].filter(Boolean);
}

export function parameters(map) {
  return Object.entries(map ?? {}).map(([name, value]) => `${name}=${value}`).join(" ");
}

// Reads scan=1, memory=4; throws what people understand.
export function parseAmounts(text) {
  const map = {};
  for (const part of text.split(/[,\n]/).map((it) => it.trim()).filter(Boolean)) {
    const match = /^(\S.*?)\s*=\s*(\d+)$/.exec(part);
    if (!match) throw new Error(`“${part}”: expected NAME=NUMBER, separated by commas`);
    map[match[1]] = Number(match[2]);
  }
  return map;
}

const ENDS = {
  exited: "ended",
  signaled: "killed by a signal",
  deadline: "deadline exceeded",
  canceled: "canceled",
  could_not_start: "could not start",
  bad_result: "result not kept",
  worker_dead: "worker died",
  worker_shutdown: "worker stopped",
  interrupted: "shared process ended",
};

// How an attempt ended, in a few words.
export function ending(attempt) {
  if (!attempt.end) return "running";
  if (attempt.end === "exited" && attempt.exitCode !== undefined) return `exit ${attempt.exitCode}`;
  if (attempt.end === "signaled" && attempt.signal !== undefined) return `signal ${attempt.signal}`;
  return ENDS[attempt.end] ?? attempt.end;
}

// A `where`, which leads to the workers that match it.
export const selector = (where) => where && h("a", { href: `/workers?where=${encodeURIComponent(where)}` }, h("code", where));

/** @type {Record<string, string>} */
export const SKIP_REASONS = {
  missed: "missed", paused: "the schedule was paused", too_many: "too many were missed at once", overlap: "the previous job was unfinished",
  maintenance: "held for maintenance", expired: "it did not start in time", merged: "a waiting job stands for it", covered: "its date or period already had a job",
  queue_full: "the queue was full", no_such_action: "no worker offers the action", too_many_shapes: "too many kinds of jobs were waiting", too_many_parameters: "too many parameters",
  bad_parameters: "invalid parameters", calendar: "excluded by a calendar", replaced: "the schedule was replaced", deleted: "the schedule was deleted",
  fired_early: "it had already run", worker_gone: "the worker was dead or stopped", worker_draining: "the worker was draining", no_worker: "no worker had the action and matching labels",
};
