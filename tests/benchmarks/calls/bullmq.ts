/** `bullmq.js PORT` is a worker that runs four jobs at a time. `bullmq.js PORT COUNT` prints the calls per second. */

import assert from "node:assert";
import { Queue, QueueEvents, Worker } from "bullmq";

type Operands = { a: number; b: number };

const [port, count] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };

async function callRate(queue: Queue<Operands, number>, events: QueueEvents, length: number): Promise<number> {
  const started = performance.now();
  const jobs = await queue.addBulk(Array.from({ length }, (_, a) => ({ name: "add", data: { a, b: 1 } })));
  const results = await Promise.all(jobs.map((job) => job.waitUntilFinished(events)));
  assert(results.every((result, index) => result === index + 1));
  return (length * 1000) / (performance.now() - started);
}

if (count) {
  const queue = new Queue<Operands, number>("calls", { connection }).setMaxListeners(0);
  const events = new QueueEvents("calls", { connection });
  await events.waitUntilReady();
  await callRate(queue, events, count); // Warms up both processes.
  console.log(await callRate(queue, events, count));
  await Promise.all([queue.close(), events.close()]);
} else {
  new Worker<Operands, number>("calls", async ({ data }) => data.a + data.b, { connection, concurrency: 4 });
}
