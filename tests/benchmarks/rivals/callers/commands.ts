/** Runs the commands of `speed.py`, which describes them, for any system. */

import assert from "node:assert";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

export type Payload = { a: number; pad: string; ms: number };

export interface Caller {
  /** Submits a batch, and returns a promise for each result. */
  submitAll(payloads: Payload[]): Promise<Promise<number>[]>;
  call(payload: Payload): Promise<number>;
}

const BATCH = 1000;

export async function handler({ a, ms }: Payload): Promise<number> {
  if (ms) await sleep(ms);
  return a + 1;
}

export async function runCommands(caller: Caller): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const [jobs = 0, callers = 0, bytes = 0, ms = 0] = line.split(" ").map(Number);
    const [pad, times, started] = ["x".repeat(bytes), [0], performance.now()];
    const payloads = Array.from({ length: jobs }, (_, a) => ({ a, pad, ms }));
    const remaining = payloads.values();
    const callInTurn = async () => {
      for (const payload of remaining) {
        const called = performance.now();
        assert.equal(await caller.call(payload), payload.a + 1);
        times.push(performance.now() - called);
      }
    };
    if (callers) await Promise.all(Array.from({ length: callers }, callInTurn));
    else {
      const results: Promise<number>[] = [];
      for (let at = 0; at < jobs; at += BATCH)
        results.push(...(await caller.submitAll(payloads.slice(at, at + BATCH))));
      assert((await Promise.all(results)).every((result, a) => result === a + 1));
    }
    console.log((performance.now() - started) / 1000, times.sort((a, b) => a - b)[times.length >> 1]);
  }
}
