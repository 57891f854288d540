// The API as everybody has it, with the session of this browser.

import { plainError } from "./messages.js";
import { bus } from "./watch.js";
import { go, ownPath, sited } from "./site.js";

const body = document.body.dataset;
// `role` is the role in the whole cluster, and null for a user who only has `teams`.
export const me = { user: body.user, replica: body.replica, ...JSON.parse(body.rights) };
const allowed = new Set(body.may.split(" "));
const scopes = new Map(me.scopes.flatMap(({ operations, actions, sets }) => {
  const scope = { actions: new Set(actions), sets: new Set(sets) };
  return operations.map((it) => [it, scope]);
}));

// Whether this user may do an operation: what would be refused is not offered.
// A user can have different roles in different teams, so pass the job, cron or other object with its `action` or `set`.
export function may(operation, object) {
  const scope = object && scopes.get(operation);
  return allowed.has(operation) && (!scope || (object.action ? scope.actions.has(object.action) : scope.sets.has(object.set)));
}

// An answer that says no, or that did not come.
export class Refused extends Error {
  constructor(status, code, message, detail) {
    super(message);
    Object.assign(this, { status, code, detail: detail ?? {} });
  }
}

const BASE = sited("/api/v0");
const PATIENCE_MS = 20000;
// For what a whole cluster may be told in one go.
const DECLARE_PATIENCE_MS = 120000;

export let isSigningOut = false;
document.querySelector("[action$='/logout']")?.addEventListener("submit", () => { isSigningOut = true; });

export function query(values) {
  const pairs = new URLSearchParams();
  for (const [name, value] of Object.entries(values)) {
    for (const item of [value].flat()) if (item !== undefined && item !== null && item !== "") pairs.append(name, item);
  }
  const text = pairs.toString();
  return text && `?${text}`;
}

export const get = (path, values = {}) => ask("GET", path + query(values));
export const post = (path, value) => change("POST", path, value);
export const declare = (value) => change("POST", "/declarations", value, DECLARE_PATIENCE_MS);
export const remove = (path) => change("DELETE", path);

// Makes the changes that a dry run has shown. Resolves to false, with nothing changed, if they would be others by now.
export async function declareAsShown(value, { plan }) {
  try {
    await declare({ ...value, plan });
    return true;
  } catch (error) {
    if (error.status === 409 && error.detail.field !== "ifVersion" && (await declare({ ...value, dryRun: true })).plan !== plan) return false;
    throw error;
  }
}

// The routes that take an idempotency key.
const KEYED = /^\/jobs(\/bulk|\/[^/]+\/(retry|resume))?(\?|$)/;
// The keys of the requests that have no answer yet, or have lost it. Sending such a request again repeats nothing.
const keys = new Map();

async function change(method, path, value, patience) {
  if (value?.dryRun) return ask(method, path, value, {}, patience);
  const request = JSON.stringify([path, value]);
  const isKeyed = method === "POST" && KEYED.test(path);
  if (isKeyed && !keys.has(request)) keys.set(request, `page-${crypto.getRandomValues(new Uint32Array(4)).join("-")}`);
  try {
    const answer = await ask(method, path, value, isKeyed ? { "idempotency-key": keys.get(request) } : {}, patience);
    keys.delete(request);
    return answer;
  } catch (error) {
    // The connection may also break within the answer.
    if (error.status && error.detail.outcome !== "unknown") throw error;
    throw new Refused(0, "UNKNOWN", isKeyed ? "No answer arrived, so it may have started. It is safe to try again unchanged: nothing runs twice."
      : "No answer arrived, so it may have been done. Check before you try again.");
  } finally {
    bus.dispatchEvent(new Event("changed"));
  }
}

async function ask(method, path, value, headers = {}, patience = PATIENCE_MS) {
  const init = { method, headers: { accept: "application/json", ...headers }, cache: "no-store" };
  if (method !== "GET") init.headers["x-stint-page"] = "1";
  if (value !== undefined) {
    init.body = JSON.stringify(value);
    init.headers["content-type"] = "application/json";
  }
  init.signal = AbortSignal.timeout(patience);
  const response = await fetch(BASE + path, init).catch(() => undefined);
  // These statuses come from a proxy that got no answer.
  if (!response || [502, 504].includes(response.status)) {
    bus.dispatchEvent(new Event("unreachable"));
    throw new Refused(0, "UNREACHABLE", "The replica is not responding.");
  }
  if (response.ok) {
    if (response.status === 204) return null;
    const text = await response.text();
    return text ? JSON.parse(text) : null;
  }
  const said = await response.json().catch(() => ({}));
  const error = said.errors?.[0] ?? {};
  if (response.status === 401 && me.user) {
    if (!isSigningOut) signIn();
    await new Promise(() => {});
  }
  if (error.code === "NO_LEADER") bus.dispatchEvent(new Event("leaderless"));
  throw new Refused(response.status, error.code ?? String(response.status), plainError(error.message ?? `HTTP status ${response.status}`, error.detail?.field), error.detail);
}

// The session has ended: its token was revoked, or has expired.
export function signIn() {
  const here = ownPath() + location.search;
  go(`/login?next=${encodeURIComponent(here)}`);
}
