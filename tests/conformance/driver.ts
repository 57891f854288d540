/** Drives the TypeScript client for the conformance suite. `suite.py` describes the protocol. */

import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { runInNewContext } from "node:vm";
import { Client, defineJob, JobFailedError, OutcomeUnknownError, RefusedError, UnreachableError } from "@stint/client";
import { NoRetry, RetryAfter, type Run, type ServedRun, Snooze, serve } from "@stint/client/job";
import * as v0 from "@stint/client/v0";
import { Crons, Events } from "@stint/client/v0";

async function* execute(client: Client, [command, subject = "", ...rest]: string[]): AsyncGenerator<string> {
  switch (command) {
    case "submit": {
      const [key, ...pairs] = rest;
      const parameters = Object.fromEntries(pairs.map((pair) => pair.split("=")));
      return yield (await client.submit(subject, parameters, { idempotencyKey: key === "-" ? undefined : key })).id;
    }
    case "debounce":
      return yield (await client.submit(subject, {}, { uniqueKey: rest[0], uniqueUntil: "started", delay: rest[1] }))
        .id;
    case "batch":
      return yield* await client.submitAll(subject, Array(Number(rest[0])).fill({}));
    case "get":
      return yield (await client.job(subject)).status;
    case "list":
      for await (const job of client.jobs({ action: subject })) yield job.id;
      return;
    case "wait": {
      const job = await client.wait(subject, { followRetries: true });
      return yield `${job.status} ${job.result ?? ""}`;
    }
    case "call": {
      const job = await client.submitAndWait(subject, { text: rest[0] }, { followRetries: true });
      return yield `${job.status} ${job.result ?? ""}`;
    }
    case "call-unique":
      return yield String((await client.submitAndWait(subject, {}, { uniqueKey: rest[0] })).existing);
    case "wait-all":
      for await (const { id, job } of client.waitAll([subject, ...rest], { followRetries: true })) {
        yield `${id} ${job?.status}`;
      }
      return;
    case "result":
      return yield (await client.result(subject)).text();
    case "logs":
      for await (const line of client.logs(subject, { follow: true })) yield line.data;
      return;
    case "watch": {
      let isFirst = true;
      for await (const { kind, name } of client.stream(Events.method.watch, { actions: [subject] })) {
        if (isFirst || kind === "job_submitted") yield name || kind;
        else if (kind === "job_ended") break;
        isFirst = false;
      }
      return;
    }
    case "cancel":
      return await client.cancel(subject);
    case "delete":
      return await client.delete(subject);
    case "dismiss":
      return await client.dismiss(subject);
    case "retry":
    case "again":
      return yield (await client.retry(subject, { again: command === "again" })).id;
    case "run-cron":
      return yield (await client.call(Crons.method.runCron, { action: subject })).id;
    case "at-once": {
      yield "started";
      const report = async (call: string, index: number) => console.log("-", `${index}`, await outcomeOf(client, call));
      await Promise.all([subject, ...rest].map(report));
      return;
    }
    case "raw": {
      // Any unary method will do for the types.
      const { methods } = Reflect.get(v0, subject) as typeof Crons;
      const method = methods.find(({ name }) => name === rest[0]) as typeof Crons.method.runCron;
      await client.call(method, rest[1] ? { idempotencyKey: rest[1] } : {});
      return;
    }
    default:
      return yield* executeOnWork(client, command, subject, rest);
  }
}

/** Makes one call of `sharing.py`. */
async function outcomeOf(client: Client, call: string): Promise<string> {
  const [kind, subject, idempotencyKey, text, startMs, cancelMs] = call.split(",");
  await sleep(Number(startMs));
  const signal = Number(cancelMs) ? AbortSignal.timeout(Number(cancelMs)) : undefined;
  try {
    if (kind === "enqueue") {
      const { id, existing } = await client.enqueue(subject, { text }, { idempotencyKey });
      return `${id} ${existing ? "existing" : "new"}`;
    }
    const job = await (kind === "wait"
      ? client.wait(subject)
      : client.submitAndWait(subject, { text }, { idempotencyKey, signal }));
    return `${job.status} ${job.result}`;
  } catch (error) {
    if (error instanceof RefusedError) return `${error.code} ${error.message}`;
    if (error instanceof OutcomeUnknownError) return `unknown ${error.idempotencyKey}`;
    if (error instanceof UnreachableError) return "unreachable";
    return error === signal?.reason ? "canceled" : `${error}`;
  }
}

async function* executeOnWork(
  client: Client,
  command: string | undefined,
  id: string,
  [argument = "", value = ""]: string[],
): AsyncGenerator<string> {
  const handle = defineJob("work").job(client, id);
  switch (command) {
    case "ids": {
      const job = await client.job(id);
      return yield* [job.id, job.latestId];
    }
    case "tries":
      return yield* (await client.call(v0.Jobs.method.listJobAttempts, { id })).tries.map(({ status }) => status);
    case "after":
      return yield (await client.submit(argument, {}, { after: [id] })).id;
    case "correct":
      return yield (await client.retry(id, { parameters: { [argument]: value } })).id;
    case "retry-at":
      return yield (await client.retry(id, { scheduledAt: new Date(argument) })).id;
    case "update":
      return yield (await client.retry(id, { scheduledAt: new Date(argument), update: true })).id;
    case "handle-status":
      return yield await handle.status();
    case "handle-progress": {
      const report = await handle.progress();
      return yield* report ? [report.message] : [];
    }
    case "handle-cancel":
      return await handle.cancel();
    case "handle-update":
      return await handle.update({ scheduledAt: new Date(argument) });
    default:
      throw new Error(`unknown command ${command}`);
  }
}

const shared = new Client();
// A run that a test has built for the first release of this client still compiles.
let previous: Run = {
  id: "",
  action: "",
  attempt: 1,
  lease: 0n,
  signal: AbortSignal.abort(),
  parameter: () => "",
  progress: () => undefined,
};
let rejectEarlier: ((error: Error) => void) | undefined;

/** Prints the name of a hook if the job has the parameter `hooks`, and fails if that is its value. */
function announce(run: Run, hook: string): void {
  const wanted = run.parameter("hooks", "");
  if (hook === "after") previous = run;
  if (wanted) console.log(hook);
  if (wanted === hook) throw new Error("broken hook");
}

async function work(run: ServedRun): Promise<unknown> {
  const mode = run.parameter("the-mode", "");
  for (let line = Number(run.parameter("lines", "0")); line > 0; line--) console.log(run.id);
  if (run.parameter("file", "")) writeFileSync(process.env.STINT_RESULT ?? "", run.parameter("file"));
  if (mode === "nothing") return undefined;
  if (mode === "bytes") return Buffer.from(run.parameter("value"), "hex");
  if (mode === "text") return run.parameter("value");
  // The package exposes `gc` for its first collection.
  if (mode === "has-collected") return runInNewContext("typeof gc") === "function";
  if (mode === "variable") {
    const value = process.env.STINT_PARAM_VALUE ?? "";
    process.env.STINT_PARAM_VALUE = "changed";
    return Buffer.from(value);
  }
  if (mode === "fail") throw new Error("out of paper");
  if (mode === "no-retry") throw new NoRetry("out of paper");
  if (mode === "retry-after") throw new RetryAfter(3_600_000, "out of paper");
  if (mode === "snooze") throw new Snooze("1h");
  if (mode === "quote") throw Object.assign(new Error(), { stack: "::stint-no-retry\n    at work" });
  if (mode === "exit") process.exit(0);
  if (mode === "unencodable") return 1n;
  if (mode === "leave") void once(process, "SIGUSR2").then(() => console.log("late"));
  if (mode === "timer") setInterval(() => console.log("late"), 60_000).unref();
  if (mode === "reject") void Promise.reject(new Error("left behind"));
  if (mode === "submit") {
    await shared.submit(run.parameter("action"));
    void new Promise((_, reject) => {
      rejectEarlier = reject;
    });
  }
  if (mode === "tidy") {
    rejectEarlier?.(new Error("from an earlier job"));
    const timeout = new Promise((done) => clearTimeout(setTimeout(done, 60_000)));
    await Promise.race([sleep(1, 0, { signal: AbortSignal.timeout(60_000) }), timeout]);
  }
  if (mode === "describe") {
    const { traceparent, tracestate } = run.trace;
    return [previous.parameter("the-mode"), traceparent, tracestate, run.retriesLeft, Number(run.deadline) / 1000];
  }
  if (mode === "large") return Buffer.alloc(100_000, "x");
  if (mode === "block") {
    run.progress(40, "half\nway");
    setInterval(() => {}, 1000);
    await once(run.signal, "abort");
    console.log("stopping");
  }
  return { id: run.id, mode, pid: process.pid };
}

if (process.argv[2] === "job-without-hooks") await serve(work);
if (process.argv[2] === "job") {
  await serve(work, {
    before: (run) => announce(run, "before"),
    onFailure: (run) => announce(run, "failure"),
    after(run) {
      announce(run, "after");
      if (run.parameter("after", "") === "exit") process.exit(0);
      if (run.parameter("after", "") === "write") writeFileSync(process.env.STINT_RESULT ?? "", "from the hook");
    },
  });
}

const client = new Client({ timeoutMs: Number(process.argv[2]) * 1000 });
for await (const line of createInterface({ input: process.stdin })) {
  try {
    for await (const item of execute(client, line.split(" "))) console.log(`- ${item}`);
    console.log("ok");
  } catch (error) {
    if (error instanceof RefusedError) console.log(`error ${error.code} ${error.message}`);
    else if (error instanceof UnreachableError) console.log(`error unreachable ${error.message}`);
    else if (error instanceof OutcomeUnknownError) console.log(`error unknown ${error.message}`);
    else if (error instanceof JobFailedError) console.log(`error failed ${error.message.split("\n")[0]}`);
    else throw error;
  }
}
