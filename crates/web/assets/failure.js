// Finds the line that best explains why a job failed.

import { h } from "./dom.js";
import { get } from "./api.js";
import { pieces } from "./ansi.js";
import { ending } from "./format.js";
import { plain } from "./messages.js";

// The end of the output that is searched for a line from stderr.
const TAIL_LINES = 20;
const LINE_CHARS_MAX = 300;
// The levels of steps and items that are followed.
const DEPTH_MAX = 4;
const CACHED_MAX = 500;

/** @type {Map<string, Promise<string>>} */
const cache = new Map();

/** @type {(id: string, depth?: number) => Promise<string>} */
async function lastLine(id, depth = 0) {
  const job = await get(`/jobs/${id}`);
  if (job.role && depth < DEPTH_MAX) {
    const [child] = (await get("/jobs", { parent: id, failed: true, until: job.finishedAt, limit: 1 })).jobs;
    if (child) return `${job.role === "run" ? `${child.step}: ` : ""}${await lastLine(child.id, depth + 1)}`;
  }
  const attempt = job.attempts.at(-1);
  if (!attempt) return job.endDetail ?? "";
  /** @type {{data: string, source: string}[]} */
  const tail = job.lineCount ? await get(`/jobs/${id}/logs`, { offset: Math.max(0, job.lineCount - TAIL_LINES) }) : [];
  const lines = tail.filter((it) => it.source !== "stint" && it.data.trim());
  const line = lines.findLast((it) => it.source === "stderr") ?? lines.at(-1);
  const text = line ? pieces(line.data).map((it) => it.text).join("").trim().slice(0, LINE_CHARS_MAX) : "";
  // If the job was stopped or could not start, its output does not say why.
  return attempt.end === "exited" && text ? text : [attempt.reason || ending(attempt), text].filter(Boolean).join(": ");
}

/**
 * Returns an element that shows a failed job's last error line once it has loaded. It stays empty if the job is gone.
 * @param {string} id
 */
export function errorLine(id) {
  if (cache.size > CACHED_MAX) cache.clear();
  const line = cache.get(id) ?? lastLine(id);
  cache.set(id, line);
  const element = h("span.error-line");
  line.then((text) => text && element.append(h("code", plain(text))), () => cache.delete(id));
  return element;
}
