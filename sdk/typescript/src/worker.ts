/** Passes results to the worker, and receives the jobs of a warm process on standard input. */

import { isUtf8 } from "node:buffer";
import { existsSync, readFileSync, readSync, writeFileSync } from "node:fs";
import { READ_BYTES } from "./limits.js";
import type { Variables } from "./run.js";

const NEWLINE = 0x0a;
const readBuffer = Buffer.allocUnsafe(READ_BYTES);

/** Holds a short result for the reply. Any other goes to its file, as does a held one if the process exits instead. */
export class ResultWriter {
  #held: { file: string; text: string } | undefined;

  constructor(private readonly isWarm: boolean) {
    if (isWarm) process.on("exit", () => this.#writeHeld());
  }

  keep(variables: Variables, data: Uint8Array): void {
    const file = variables.STINT_RESULT ?? "";
    const fits = data.length <= Number(variables.STINT_INLINE_RESULT_BYTES) && !data.includes(NEWLINE) && isUtf8(data);
    // The worker does not remove the file of a job that has replied with its result.
    if (this.isWarm && fits && !existsSync(file)) this.#held = { file, text: Buffer.from(data).toString() };
    else writeFileSync(file, data);
  }

  /** Returns the text for the reply, which may be empty. A file that a hook has written since replaces the result. */
  takeInline(hasRunHook: boolean): string {
    const held = this.#held;
    this.#held = undefined;
    return !held || (hasRunHook && existsSync(held.file)) ? "" : held.text;
  }

  #writeHeld(): void {
    try {
      if (this.#held && !existsSync(this.#held.file)) writeFileSync(this.#held.file, this.#held.text);
    } catch (error) {
      console.error("stint: the job ran, but its result cannot be kept:", error);
      process.exitCode = 1;
    }
  }
}

/** Tells a worker that has asked for it that the code is loaded, and returns whether the first job may begin. */
export function mayBegin(): boolean {
  if (!process.env.STINT_READY) return true;
  delete process.env.STINT_READY;
  writeFileSync(0, "ready\n");
  return (readLine() ?? process.exit(1)) === "\n";
}

/**
 * Reports a job's outcome, and loads and returns the next job's variables, if there is one. It blocks, so that no timer
 * runs between two leases.
 */
export function nextJob(code: number | "skip", result: string): Variables | undefined {
  writeFileSync(0, result ? `${code}=${result}\n` : `${code}\n`);
  const line = readLine();
  if (line === undefined) return undefined;
  const variables: Record<string, string> = {};
  for (const [name, value] of Object.entries<string | null>(JSON.parse(line))) {
    if (value === null) delete process.env[name];
    else {
      variables[name] = value;
      // Setting a variable costs several times as much as reading it.
      if (process.env[name] !== value) process.env[name] = value;
    }
  }
  return variables;
}

/** Adds the parameters that do not fit in the environment. In `process.env`, they would keep programs from starting. */
export function withLargeValues(variables: Variables): Variables {
  const file = variables.STINT_VARIABLES_FILE;
  return file ? { ...variables, ...JSON.parse(readFileSync(file, "utf8")) } : variables;
}

function readLine(): string | undefined {
  const chunks: Buffer[] = [];
  while (chunks.at(-1)?.at(-1) !== NEWLINE) {
    const length = readSync(0, readBuffer);
    if (length === 0) return undefined;
    chunks.push(Buffer.from(readBuffer.subarray(0, length)));
  }
  return Buffer.concat(chunks).toString();
}
