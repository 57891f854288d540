// The form for the capacity of a worker.

import { h } from "./dom.js";
import { get, post } from "./api.js";
import { ABSENT, editDialog } from "./edit.js";
import { parseAmounts } from "./format.js";

/** @typedef {{id: string, capacityMap: Record<string, number>, capacityVersion: string}} Worker */

/** @param {Worker | undefined} it */
const describe = (it) => (it ? { version: it.capacityVersion, lines: Object.entries(it.capacityMap).map((pair) => pair.join("=")) } : ABSENT);

/** @type {(worker: Worker, name: string, done: () => unknown) => void} */
export function editCapacity(worker, name, done) {
  const load = async () => (await get("/workers", { id: worker.id })).workers[0];
  const shown = describe(worker);
  const input = h("input", { name: "capacity", value: shown.lines.join(", "), placeholder: "scan=1, memory=4", autocomplete: "off" });
  editDialog({
    title: `Capacity of ${name}`, verb: "Save", subject: "this capacity", shown, done,
    fields: [h("label.field", h("span", "Capacity"), input), h("p.faint", "This overrides the worker's configuration, even after a restart. Running jobs keep the capacity they hold.")],
    load: () => load().then(describe),
    reopen: () => load().then((now) => now && editCapacity(now, name, done)),
    save: (version) => post(`/workers/${worker.id}/capacity`, { capacityMap: parseAmounts(input.value), ...version }),
  });
}
