// Retention for all; tokens and the audit log for administrators.

import { act, confirm, dialog, fill, h, header, keyed, region, toast } from "./dom.js";
import { get, may, post, remove } from "./api.js";
import { number, roles, short, time } from "./format.js";
import { operationName } from "./messages.js";
import { onSubmit } from "./once.js";
import { drawRetention } from "./retention.js";
import { ago } from "./time.js";
import { LOOK_MS, follow } from "./watch.js";
import { parseField } from "./zone.js";

const AUDIT_ROWS = 50;

const main = document.getElementById("main");
const retention = h("section.card", { "aria-labelledby": "retention-title", hidden: true });
const tokens = h("section", { "aria-labelledby": "tokens-title", hidden: true });
const audit = h("section", { "aria-labelledby": "audit-title" });

fill(main, h("div.title", h("h1", "Settings")), h("div.stack", retention, may("ListTokens") && tokens, may("ListAudit") && audit));
drawRetention(retention).catch(problem);
if (may("ListTokens")) follow(["workers"], loadTokens, LOOK_MS);
if (may("ListAudit")) drawAudit();

function problem(error) {
  toast(error.message, "bad");
}

async function loadTokens() {
  const { tokens: all } = await get("/tokens");
  const rows = h("tbody");
  const table = region("div.scroll", "Tokens", h("table",
    h("thead", h("tr", ["User", "Role", "Description", "Created", "Expires", "ID"].map(header), header(h("span.aside", "Operations")))), rows));
  keyed(rows, all, (it) => it.id, (token) => h("tr",
    h("td", h("b", token.user)), h("td", roles(token).map((it) => [h("span.role", it), " "])), h("td", token.description), h("td.num", time(token.createdAt)),
    h("td.num", token.expiresAt ? (Date.parse(token.expiresAt) > Date.now() ? ago(token.expiresAt, { before: "in " }) : h("span.pill.warn", "expired")) : h("span.faint", "never")),
    h("td", h("code", token.id)),
    h("td.acts", may("RevokeToken") && act("Revoke", { kind: "small", "aria-label": `Revoke the token ${token.description || token.id} of ${token.user}` }, async () => {
      if (!await confirm(`Revoke a token of ${token.user}?`, "The token stops working immediately on every replica, and its sessions and streams are closed.", "Revoke")) return;
      await remove(`/tokens/${token.id}`);
      await loadTokens();
    }))));
  fill(tokens, h("div.tools", h("h2.apart", { id: "tokens-title" }, "Tokens"), h("span.push"), may("CreateToken") && h("button", { type: "button", "data-key-press": "n", onclick: give }, "New token")),
    all.length ? table : h("p.faint", "No tokens: the cluster is open."));
  tokens.hidden = false;
}

function give() {
  const note = h("p.problem", { role: "alert", hidden: true });
  const form = h("form.submit",
    h("label.field", h("span", "User"), h("input", { name: "user", required: true, autocomplete: "off", maxlength: 128 })),
    h("label.field", h("span", "Role"), h("select", { name: "role" }, [["viewer", "viewer: read access, except to tokens and the audit log"], ["operator", "operator: also manages jobs, schedules and workers"], ["admin", "admin: full access"]].map(([it, text]) => h("option", { value: it }, text)))),
    h("label.field", h("span", "Team (empty: the whole cluster)"), h("input", { name: "team", autocomplete: "off", spellcheck: "false" })),
    h("label.field", h("span", "Expires in (empty: never)"), h("input", { name: "expiresIn", placeholder: "720h", autocomplete: "off" })),
    h("label.field", h("span", "Description"), h("input", { name: "description", autocomplete: "off" })),
    note, h("div.buttons", h("button.primary", "Create"), h("button", { type: "button", onclick: () => box.close() }, "Cancel")));
  const box = dialog("New token", form);
  onSubmit(form, async () => {
    const { role, team, ...data } = Object.fromEntries(new FormData(form));
    try {
      const { token, secret } = await post("/tokens", team.trim() ? { ...data, teams: { [team.trim()]: role } } : { ...data, role });
      box.close();
      dialog(`Token for ${token.user}`, h("p", "Copy this token now. It is shown only once and is not stored."), h("pre.secret", { tabindex: "0" }, secret));
      await loadTokens();
    } catch (error) {
      fill(note, error.message);
      note.hidden = false;
    }
  });
}

function drawAudit() {
  let start = history.state?.start ?? 0;
  const rows = h("tbody");
  const pages = h("div.pages");
  const none = h("span.faint", { role: "status" });
  const form = h("form.filters", { role: "search", "aria-label": "Filter the audit log" },
    h("label.field", h("span", "User"), h("input", { name: "user", value: history.state?.user, autocomplete: "off", "data-search": "" })),
    h("label.field", h("span", "Since"), h("input", { name: "since", value: history.state?.since, type: "datetime-local", step: 1 })),
    h("button", "Search"));
  form.addEventListener("submit", (event) => { event.preventDefault(); start = 0; asked = read(); load().catch(problem); });
  const read = () => ({ user: form.elements.user.value.trim(), since: form.elements.since.value });
  let asked = read();
  fill(audit, h("h2.apart", { id: "audit-title" }, "Audit log"), form,
    region("div.scroll", "Audit log", h("table.audit",
      h("thead", h("tr", ["Time", "User", "Operation", "Result", "Object", "From", "Request"].map(header))), rows)),
    h("div.under", none, pages));
  async function load() {
    const wanted = asked;
    const { user, since } = wanted;
    history.replaceState({ start, since, user }, "");
    const { records } = await get("/audit", { start, limit: AUDIT_ROWS + 1, user, since: since && parseField(since).toISOString() });
    if (wanted !== asked) return;
    keyed(rows, records.slice(0, AUDIT_ROWS), (it) => it.index, (it) => h("tr",
      h("td.num", time(it.at)), h("td", it.user || h("span.faint", "anonymous")), h("td", operationName(it.operation)),
      h("td", it.result === "OK" ? h("span.pill.good", "OK") : h("span.pill.bad", it.result.toLowerCase().replaceAll("_", " "))),
      h("td.object", /^(Submit|Retry|ResumeRun|Correct|Update|(Force)?Cancel|Approve|Reject|Dismiss|Delete)$/.test(it.operation) && /^[0-9a-f-]{36}$/.test(it.object) ? h("a", { href: `/jobs/${it.object}` }, h("code", short(it.object))) : h("code", { title: it.object }, it.object)),
      h("td", h("code", it.remote)), h("td", h("code", it.requestID))));
    const turn = (to) => { start = to; load().catch(problem); };
    fill(none, records.length === 0 && "No record matches.");
    fill(pages, start > 0 && h("span.faint", `from record ${number(start + 1)}`),
      h("button", { type: "button", disabled: start === 0, onclick: () => turn(Math.max(0, start - AUDIT_ROWS)) }, "Newer"),
      h("button", { type: "button", disabled: records.length <= AUDIT_ROWS, onclick: () => turn(start + AUDIT_ROWS) }, "Older"));
  }
  // New records would shift the later pages.
  follow(["queues"], () => (start === 0 || !rows.firstChild) && load(), LOOK_MS);
}
