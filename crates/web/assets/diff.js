// What differs between what there is and what is wanted, as the cluster writes it: a line that names the
// thing, and below it the lines that go and those that come.

import { h, region } from "./dom.js";
import { number } from "./format.js";

const SHOWN_MAX = 500;
const SIGNS = { "+": "comes", "-": "goes" };

// Blocks for these texts; `others` is how many there are beyond them.
export function differences(texts, others = 0) {
  const more = Math.max(0, texts.length - SHOWN_MAX) + others;
  return region("div.diffs", "Differences", texts.slice(0, SHOWN_MAX).map(block), more > 0 && h("p.faint", `and ${number(more)} more`));
}

// Why differences are shown a second time.
export const outdated = () => h("p.warn", { role: "alert" }, "Nothing was applied, because the cluster changed after your preview. Here is the new plan.");

function block(text) {
  const [title, ...lines] = text.split("\n");
  const runs = [];
  for (const line of lines.map((it) => it.trimStart())) {
    const kind = SIGNS[line[0]];
    if (runs.at(-1)?.kind === kind) runs.at(-1).lines.push(line);
    else runs.push({ kind, lines: [line] });
  }
  return h("pre.diff", h("b", title), runs.map(({ kind, lines: all }) => h(`span${kind ? `.${kind}` : ""}`, all.join("\n"))));
}

const WORDS = [["add", "added"], ["change", "changed"], ["remove", "removed"]];

// How many of each: 2 added, 1 removed.
export function summary({ differences: all, leftOut = 0 }) {
  const counts = WORDS.map(([change, words]) => [all.filter((it) => it.change === change).length, words]);
  if (leftOut) counts.push([leftOut, "more"]);
  return counts.filter(([count]) => count).map(([count, words]) => `${number(count)} ${words}`).join(", ");
}
