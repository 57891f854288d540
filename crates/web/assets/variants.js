// The variants of one cause of failures, such as two HTTP statuses, with their counts.

import { h } from "./dom.js";
import { get, query } from "./api.js";
import { number } from "./format.js";
import { plain } from "./messages.js";

/**
 * @typedef {{errorLine: string, count: number}} Variant
 * @typedef {{cause: string, errorLine: string, count: number, variants?: Variant[]}} Group
 */

// The replica reads the jobs of a group to count its variants, so a large group that grows is counted less often.
const RECOUNT_MS_PER_JOB = 2;
const RECOUNT_MS_MAX = 10000;

/** @type {Map<string, {count: number, until: number, group: Promise<Group | undefined>}>} */
const cache = new Map();

/**
 * Reads a group with its variants.
 * @type {(cause: string) => Promise<Group | undefined>}
 */
export const loadGroup = async (cause) => (await get("/failures", { cause, variants: true })).groups[0];

/**
 * Returns a part of a variant's line that selects its jobs and those of no other variant, if there is one.
 * @type {(variant: Variant, all: Variant[]) => string | undefined}
 */
const distinctPart = (variant, all) => variant.errorLine.split("…").sort((a, b) => b.length - a.length)
  .find((part) => part.trim() && all.every((other) => other === variant || !other.errorLine.includes(part)));

/**
 * Draws the error of a group, as a line for each variant if it has several.
 * @param {Group} group
 */
export function errorLines({ errorLine, count, variants = [] }) {
  const rest = variants.reduce((left, it) => left - it.count, count);
  if (variants.length < (rest > 0 ? 1 : 2)) return h("span.error-line", h("code", plain(errorLine)));
  return h("ul.error-line.variants", variants.map((it) => {
    const cause = distinctPart(it, variants);
    return h("li", h("code", h(cause ? "a" : "b", { href: cause && `/jobs${query({ cause })}` }, `${number(it.count)} ×`), ` ${plain(it.errorLine)}`));
  }), rest > 0 && h("li.why", `and ${number(rest)} more, which may have other variants`));
}

/**
 * Adds the variants to the groups that have several jobs.
 * @param {Group[]} groups
 */
export async function addVariants(groups) {
  for (const cause of cache.keys()) if (!groups.some((it) => it.cause === cause)) cache.delete(cause);
  await Promise.all(groups.filter((it) => it.count > 1).map(async (it) => {
    let known = cache.get(it.cause);
    if (!known || it.count < known.count || (it.count > known.count && Date.now() > known.until)) {
      known = { count: it.count, until: Date.now() + Math.min(RECOUNT_MS_MAX, it.count * RECOUNT_MS_PER_JOB), group: loadGroup(it.cause).catch(() => void cache.delete(it.cause)) };
      cache.set(it.cause, known);
    }
    it.variants = (await known.group)?.variants;
  }));
}
