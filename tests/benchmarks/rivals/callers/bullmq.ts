/** `bullmq.js PORT CONCURRENCY` is a worker, and `bullmq.js PORT` its caller. */

import { Queue, QueueEvents, Worker } from "bullmq";
import { handler, type Payload, runCommands } from "./commands.js";

const [port, concurrency] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };

if (concurrency) {
  new Worker<Payload, number>("add", ({ data }) => handler(data), { connection, concurrency });
} else {
  // By default Redis keeps 10,000 events, and a caller that falls behind would miss results.
  const queue = new Queue<Payload, number>("add", { connection, streams: { events: { maxLen: 1_000_000 } } });
  const events = new QueueEvents("add", { connection, lastEventId: "0" });
  // One listener is quicker than `waitUntilFinished`, which also asks Redis about each job.
  const results = new Map<string | undefined, PromiseWithResolvers<number>>();
  const meet = (id: string | undefined) => {
    const result = results.get(id) ?? Promise.withResolvers<number>();
    if (!results.delete(id)) results.set(id, result);
    return result;
  };
  events.on("completed", ({ jobId, returnvalue }) => meet(jobId).resolve(Number(returnvalue)));
  await events.waitUntilReady();
  await runCommands({
    async submitAll(payloads) {
      const jobs = await queue.addBulk(payloads.map((data) => ({ name: "add", data })));
      return jobs.map(({ id }) => meet(id).promise);
    },
    call: async (payload) => meet((await queue.add("add", payload)).id).promise,
  });
  await Promise.all([queue.close(), events.close()]);
}
