/** A stint application, with the defaults in the variable KEYS. `add.js call` is its caller. */

import { defineJob, serveApplication } from "@stint/client/job";
import { handler, type Payload, runCommands } from "./commands.js";

const add = defineJob<Payload, number>("add");

if (process.argv[2] === "call") {
  // A job's process does not need the client.
  const client = new (await import("@stint/client")).Client();
  await runCommands({
    submitAll: async (payloads) => (await add.submitAll(client, payloads)).map((job) => job.result()),
    call: (payload) => add.submitAndWait(client, payload),
  });
} else {
  await serveApplication({ name: "add", defaults: JSON.parse(process.env.KEYS ?? "{}"), jobs: [add.handle(handler)] });
}
