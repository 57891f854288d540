/** A stint application with default settings. `add.js measure MANY SINGLE` prints calls per second, and ms for one. */

import assert from "node:assert";
import { defineJob, serveApplication } from "@stint/client/job";

const add = defineJob<{ a: number; b: number }, number>("add");

async function measure(many: number, single: number): Promise<void> {
  // A job's process does not need the client.
  const client = new (await import("@stint/client")).Client();
  const callRate = async (): Promise<number> => {
    const started = performance.now();
    const operands = Array.from({ length: many }, (_, a) => ({ a, b: 1 }));
    const results = await Promise.all((await add.submitAll(client, operands)).map((job) => job.result()));
    assert(results.every((result, index) => result === index + 1));
    return (many * 1000) / (performance.now() - started);
  };
  await callRate(); // Starts the processes of every worker.
  const rate = await callRate();
  const times: number[] = [];
  for (let a = 0; a < single; a++) {
    const started = performance.now();
    assert.equal(await add.submitAndWait(client, { a, b: 1 }), a + 1);
    times.push(performance.now() - started);
  }
  console.log(rate, times.sort((a, b) => a - b)[single >> 1]);
}

const [command, many, single] = process.argv.slice(2);
if (command === "measure") await measure(Number(many), Number(single));
else await serveApplication({ name: "calls", jobs: [add.handle(({ a, b }) => a + b)] });
