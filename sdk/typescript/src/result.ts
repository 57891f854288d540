/** The result of a finished job. */

import { createHash } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { decode } from "./encoding.js";
import { JobFailedError, ResultElsewhereError } from "./errors.js";
import type { Job } from "./gen/index.js";
import type { JobRecord } from "./wire.js";

const decoder = new TextDecoder();

/** The data that a successful job wrote to `STINT_RESULT`. */
export class Result {
  #job: Job | JobRecord;

  private constructor(
    job: Job | JobRecord,
    readonly bytes: Uint8Array,
  ) {
    this.#job = job;
  }

  get job(): Job {
    if ("decode" in this.#job) this.#job = this.#job.decode();
    return this.#job;
  }

  /** The job's `resultEncoding`. */
  get encoding(): string {
    return this.#job.resultEncoding;
  }

  /** Returns the result of a finished job. Throws `JobFailedError` unless its status is `done`. */
  static async of(job: Job | JobRecord): Promise<Result> {
    if ("decode" in job) {
      const isInline = job.status === "done" && !job.hasReference;
      return isInline ? new Result(job, new Uint8Array(job.result)) : Result.of(job.decode());
    }
    if (job.status !== "done") throw new JobFailedError(job);
    if (!job.resultReference) return new Result(job, new TextEncoder().encode(job.result));
    const { location, bytes, sha256 } = job.resultReference;
    const data = await stat(location)
      .then((file) => (file.isFile() && BigInt(file.size) === bytes ? readFile(location) : undefined))
      .catch(() => undefined);
    if (!data || createHash("sha256").update(data).digest("hex") !== sha256) throw new ResultElsewhereError(job);
    return new Result(job, data);
  }

  text(): string {
    return decoder.decode(this.bytes);
  }

  /** Parses the result as JSON, without validating its type. A job without a result gives `undefined`. */
  json<T = unknown>(): T {
    return decode(this.text(), this.encoding) as T;
  }
}
