// Submitting a job: a form made from what the action declares.

import { dialog, fill, h, toast } from "./dom.js";
import { get, may, post } from "./api.js";
import { freeFields, instant, parametersOf, tell, text, textOf, whole } from "./form.js";
import { amounts, parseAmounts } from "./format.js";
import { onSubmit } from "./once.js";
import { go } from "./site.js";

// Opens the form, filled with what `like` has, if it is there.
export async function submit(like) {
  const { actions } = await get("/actions");
  const names = actions.filter((it) => may("SubmitJob", { action: it.name }) && (it.workers.length > 0 || it.steps?.length > 0 || it.name === like?.action));
  if (!names.length) return void toast("No live worker offers an action that you may submit.", "bad");
  const choose = h("select", { id: "submit-action", name: "action", autofocus: true, onchange: () => draw() },
    names.map((it) => h("option", { value: it.name, selected: it.name === like?.action }, it.name)));
  const fields = h("div");
  const problem = h("p.problem", { role: "alert", hidden: true });
  const form = h("form.submit", { novalidate: true }, h("label.field", h("span", "Action"), choose), fields, problem,
    h("div.buttons", h("button.primary", "Submit"), h("button", { type: "button", onclick: () => box.close() }, "Cancel")));
  const box = dialog("Submit a job", form);
  let others;
  draw();

  function draw() {
    const action = actions.find((it) => it.name === choose.value);
    const given = { ...(like?.action === action.name ? like.parameters : {}) };
    const declared = action.parameters.map((it) => parameter(it, given));
    others = freeFields(Object.entries(given));
    const isDeclared = action.onlyDeclared;
    fill(fields,
      action.description && h("p.faint", action.description),
      (declared.length > 0 || !isDeclared) && h("fieldset", h("legend", "Parameters"), declared, others.rows, !isDeclared && others.add),
      h("details", h("summary", "More: timing, placement, limits"), h("div.grid",
        field("capacityMap", "Capacity", { placeholder: action.capacityMap ? amounts(action.capacityMap) : "scan=1, memory=4", value: pairs(like?.capacityMap) }),
        field("where", "Only on workers with these labels", { placeholder: "gpu && zone != us", spellcheck: "false", value: like?.where }),
        h("label.field", h("span", "Prefer"), h("select", { name: "prefer" }, ["", "spread", "pack", "same"].map((it) => h("option", { value: it, selected: it === like?.prefer }, it || "action default")))),
        field("retries", "Retries", { type: "number", min: 0, max: 1000, placeholder: action.retries, value: like?.retriesTotal }),
        field("scheduledAt", "Not before", { type: "datetime-local", step: 1 }),
        field("expiresAt", "Expires", { type: "datetime-local", step: 1 }),
        field("deadline", "Deadline", { placeholder: action.deadline || "none", value: like?.deadline ?? "" }),
        field("stopTimeout", "Stop timeout", { placeholder: action.stopTimeout || "worker default", value: like?.stopTimeout ?? "" }),
        field("priority", "Priority, 0 to 100", { type: "number", min: 0, max: 100, placeholder: 50, value: like?.priority }),
        field("uniqueKey", "Unique key", { maxlength: 128 }))));
  }

  onSubmit(form, async () => {
    problem.hidden = true;
    try {
      await go(`/jobs/${(await post("/jobs", read())).id}`);
    } catch (error) {
      const name = (error.detail?.field ?? "").replace(/^parameters\./, "p:");
      tell(form, problem, error, error.input ?? (name && form.querySelector(`[name="${CSS.escape(name)}"]`)));
    }
  });

  function read() {
    const data = new FormData(form);
    const value = (name) => (data.get(name) ?? "").trim();
    const job = { action: choose.value };
    // An empty text is none, unless the job that this one is like was told just that.
    const declared = [...form.querySelectorAll("[name^='p:']")].map((it) => [it.name.slice(2), it.given ? textOf(it) : it.value || undefined]);
    job.parameters = parametersOf([...declared.filter(([, value]) => value !== undefined), ...others.read()]);
    if (value("capacityMap")) job.capacityMap = parseAmounts(value("capacityMap"));
    for (const name of ["retries", "priority"]) job[name] = whole(form.elements[name]);
    for (const name of ["deadline", "stopTimeout", "uniqueKey", "where", "prefer"]) if (value(name)) job[name] = value(name);
    for (const name of ["scheduledAt", "expiresAt"]) job[name] = instant(form.elements[name]);
    return job;
  }
}

const pairs = (map) => Object.entries(map ?? {}).map(([name, amount]) => `${name}=${amount}`).join(", ");

function field(name, label, props) {
  return h("label.field", h("span", label), h("input", { name, autocomplete: props.type === "number" || props.type === "datetime-local" ? undefined : "off", ...props }));
}

// The field of a declared parameter; what was given is taken from `given`.
function parameter(declared, given) {
  const name = `p:${declared.name}`;
  const value = given[declared.name];
  delete given[declared.name];
  const common = { name, required: declared.required };
  const bounds = [declared.minimum !== undefined && `at least ${declared.minimum}`, declared.maximum !== undefined && `at most ${declared.maximum}`, declared.pattern && `matches ${declared.pattern}`].filter(Boolean);
  const hint = [declared.description, bounds.join(", ")].filter(Boolean).join(" · ");
  const isNumber = declared.minimum !== undefined || declared.maximum !== undefined;
  const input = declared.values
    ? h("select", common, h("option", { value: "" }, declared.default ? `${declared.default} (default)` : "–"),
      declared.values.map((it) => h("option", { value: it, selected: it === value }, it)))
    : text({ ...common, placeholder: declared.default, inputmode: isNumber ? "numeric" : undefined }, value);
  return h("label.field", h("span", declared.name, declared.required && h("b.needed", " required")), input, hint && h("small.faint", hint));
}
