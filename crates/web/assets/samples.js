// The replica's samples of job activity, for the charts of the overview and the cluster.

import { get } from "./api.js";

/**
 * @typedef {{at: string, submitted: number, ended: Record<string, number>, due: number, running: number, oldestDueMs: number}} Sample
 * @typedef {{samples: Sample[], replicaID: string, intervalSeconds: number}} Statistics
 */

/** @type {Statistics & {lengthMs: number} | undefined} */
let known;

/**
 * Returns the samples of the last `lengthMs`. A day has hundreds of kilobytes, so it reads only those that are new.
 * @param {number} lengthMs
 * @returns {Promise<Statistics>}
 */
export async function recentSamples(lengthMs) {
  const start = Date.now() - lengthMs;
  const kept = known && known.lengthMs >= lengthMs ? known.samples.filter((it) => Date.parse(it.at) > start) : [];
  /** @type {Statistics} */
  const part = await get("/statistics", { since: kept.at(-1)?.at ?? new Date(start).toISOString() });
  // Each replica has its own samples.
  if (kept.length > 0 && part.replicaID !== known?.replicaID) {
    known = undefined;
    return recentSamples(lengthMs);
  }
  known = { ...part, samples: [...kept, ...part.samples], lengthMs };
  return known;
}
