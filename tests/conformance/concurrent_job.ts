/** The TypeScript job of concurrency.py. */

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { Client } from "@stint/client";
import { serve } from "@stint/client/job";

const name = randomUUID();
const client = new Client();
const everyone = Promise.withResolvers<void>();
let arrived = 0;

process.on("SIGTERM", () => appendFileSync(process.env.FAREWELLS ?? "", `${name}\n`));

const loadedAt = Date.now();
await serve(async (run) => {
  const mode = run.parameter("mode");
  let text = run.parameter("text");
  if (mode === "meet") {
    console.log("before", run.id);
    if (++arrived === Number(text)) everyone.resolve();
    await everyone.promise;
    console.error("after", run.id);
    run.progress(50, run.id);
    text = (await client.submit("work", { mode: "echo", text: "" })).id;
  } else if (mode === "call") {
    await client.submitAndWait("narrow", { mode: "echo", text: "" });
  } else if (mode === "flood") {
    for (let number = 0; number < Number(text); number++) console.log(String(number).padStart(100, "0"));
  } else if (mode === "leak") {
    text = process.env.SECRET ?? "";
    process.stdout.write(text.slice(0, 5));
    await setTimeout(10);
    console.log(text.slice(5));
  } else if (mode === "block") {
    console.log("waiting");
    await once(run.signal, "abort");
  } else if (mode === "gate") {
    console.log("waiting");
    while (!existsSync(text)) await setTimeout(20);
  } else if (mode === "time") {
    text = `${loadedAt} ${Date.now()}`;
  } else if (mode === "fail") {
    throw new Error("out of paper");
  } else if (mode === "exit") {
    process.exit(3);
  }
  return [run.id, name, text];
});
