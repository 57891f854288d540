/** The result of a finished job. */

import { createHash } from "node:crypto";
import { readFile, stat } from "node:fs/promises";
import { decode } from "./encoding.js";
import { JobFailedError, ResultElsewhereError } from "./errors.js";
import type { Job } from "./gen/index.js";

/** The data that a successful job wrote to `STINT_RESULT`. */
export class Result {
  private constructor(
    readonly job: Job,
    readonly bytes: Uint8Array,
  ) {}

  /** Returns the result of a finished job. Throws `JobFailedError` unless its status is `done`. */
  static async of(job: Job): Promise<Result> {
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
    return new TextDecoder().decode(this.bytes);
  }

  /** Parses the result as JSON, without validating its type. A job without a result gives `undefined`. */
  json<T = unknown>(): T {
    return decode(this.text(), this.job.resultEncoding) as T;
  }
}
