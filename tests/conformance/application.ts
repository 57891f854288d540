/**
 * Tests what only the TypeScript client has: definitions, the guide's table for BullMQ users, and its hooks with the real
 * Sentry and OpenTelemetry libraries. `suite.py` declares `application.toml`, whose jobs run this file too.
 */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { createRequire } from "node:module";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import tls from "node:tls";
import { runInNewContext } from "node:vm";
import { trace } from "@opentelemetry/api";
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from "@opentelemetry/sdk-trace-node";
import * as Sentry from "@sentry/node";
import { Client, type SubmitOptions } from "@stint/client";
import { defineJob, NoRetry, RetryAfter, type Run, serve } from "@stint/client/job";
import { Crons, Declarations, Jobs, Queues } from "@stint/client/v0";
import { pino } from "pino";
import { client, hooks } from "./telemetry.js";

interface Mail {
  id: number;
  mode?: string;
  url?: string;
  user?: string;
}

const action = "mail";
const mail = defineJob<Mail, unknown>(action, {
  parse(payload) {
    assert.equal(typeof (payload as Mail).id, "number", "id must be a number");
    return payload as Mail;
  },
  parameters: ({ id }) => ({ id }),
});
const reported = defineJob<Mail, unknown>("reported");
const echo = defineJob<unknown, unknown>("echo");
const commonJs: typeof import("@stint/client") = createRequire(import.meta.url)("@stint/client");
const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] });
provider.register();
const logger = process.env.STINT_JOB_ID ? pino({ transport: { target: "./transport.js" } }) : undefined;
const tenant = new AsyncLocalStorage<string>();
if (process.env.SENTRY_DSN) Sentry.init({ tracesSampleRate: 1 });

async function send({ id, mode, url = "", user }: Mail, run: Run): Promise<unknown> {
  if (mode === "gone") throw new NoRetry("no such address");
  if (mode === "busy" && run.attempt === 1) throw new commonJs.Snooze(1);
  if (mode === "busy" && run.attempt === 2) throw new RetryAfter(1);
  if (mode === "fail") {
    console.log("failing");
    throw new RetryAfter("1h");
  }
  if (mode === "error") return new RangeError("out of stamps");
  if (mode === "progress") run.progress({ sent: 1 } as never);
  if (mode === "forward") return (await mail.submit(client, { id })).id;
  if (mode === "parent") return exporter.getFinishedSpans().at(-1)?.parentSpanContext?.spanId;
  if (mode === "fetch") return `${await (await fetch(url)).text()} ${process.pid}`;
  if (mode === "post") return text((await once(request(url, { method: "POST" }).end("x"), "response"))[0]);
  if (mode === "stuck") return new Promise(() => {});
  if (mode === "log") return logger?.info(run.id);
  if (mode === "tenant") return `${tenant.getStore()}`;
  if (user) {
    Sentry.setUser({ email: user });
    Sentry.getCurrentScope().setTag(user, "seen");
    await Sentry.startSpan({ name: "stamp" }, async () => console.log("stamped for", user));
  }
  if (mode === "race")
    await Promise.race([new Promise((resolve) => process.once("SIGUSR2", resolve)), Promise.resolve()]);
  if (mode === "pid" || mode === "race") return process.pid;
  if (mode === "refuse") throw new NoRetry(`out of stamps in ${process.pid}`, { cause: user });
  run.progress(50);
  console.log("sent");
  return id;
}

function before(run: Run): void {
  if (run.parameter("id", "") === "42") tenant.enterWith("acme");
}

if (process.env.STINT_JOB_ID) {
  const newer = defineJob<Mail, unknown>("newer", { version: 2 }).handle(send);
  await serve([mail.handle(send), newer, reported.handle(send), echo.handle((value) => value)], {
    ...hooks(provider),
    before,
  });
}

async function resultOf(payload: Mail, options?: SubmitOptions): Promise<unknown> {
  return (await mail.submit(client, payload, options)).result();
}

const bodies: string[] = [];
const server = createServer(async (incoming, response) => {
  bodies.push(await text(incoming));
  response.end("{}");
});
await once(server.listen(0, "127.0.0.1").unref(), "listening");
const host = `127.0.0.1:${(server.address() as AddressInfo).port}`;

test("a definition carries payloads and results", async () => {
  const jobs = await mail.submitAll(client, [{ id: 7 }, { id: 8 }], { priority: 100, delay: 5 });
  assert.deepEqual(await Promise.all(jobs.map((job) => job.result())), [7, 8]);
  const job = await client.job(jobs[0].id);
  assert.deepEqual([job.priority, job.progress?.percent, job.parameters?.entries.id], [100, 50, "7"]);
  assert.equal((await client.logs(job.id).next()).value?.data, "sent");
  const scheduled = await client.call(Crons.method.runCron, { action });
  assert.equal((await client.result(scheduled.id)).json(), 3);
});

test("concurrent calls of a definition get their own results", async () => {
  const values = Array.from({ length: 12 }, (_, index) => index);
  const jobs = await Promise.all(values.map((value) => echo.submit(client, value)));
  const called = values.map((value) => echo.submitAndWait(client, value));
  const results = [...jobs, jobs[11]].map((job) => job.result());
  assert.deepEqual(await Promise.all([...called, ...results]), [...values, ...values, 11]);
});

test("each handle of a batch has its own outcome", async () => {
  const jobs = await mail.submitAll(client, [{ id: 1, mode: "gone" }, { id: 2, mode: "busy" }, { id: 3 }], {
    retries: 1,
  });
  await client.delete((await client.wait(jobs[2].id)).id);
  const stop = new AbortController();
  const stopped = jobs.map((job) => assert.rejects(job.result({ signal: stop.signal }), /enough/));
  const [failed, retried, deleted] = jobs.map((job) => job.result());
  stop.abort(new Error("enough"));
  await Promise.all([
    ...stopped,
    assert.rejects(failed, /no such address/),
    retried.then((value) => assert.equal(value, 2)),
    assert.rejects(deleted, /status deleted/),
  ]);
  await client.delete(jobs[0].id);
});

test("random values arrive and return as they were passed", async () => {
  let seed = Number(process.env.SEED ?? Date.now() % 1e6) + 1;
  const label = `SEED=${seed - 1}`;
  const below = (end: number) => {
    seed = (seed * 48271) % 2147483647;
    return seed % end;
  };
  const leaves = [
    null,
    0.1,
    true,
    "10115",
    "2027-01-04T00:00:00Z",
    new Date(seed),
    Buffer.from([0, 255]),
    Uint8Array.of(7),
  ];
  const generate = (depth: number): unknown => {
    if (depth === 0 || below(3) === 0) return leaves[below(leaves.length)];
    const parts = Array.from({ length: below(4) }, () => generate(depth - 1));
    return below(2) ? parts : Object.fromEntries(parts.map((each, at) => [["type", "0", "items"][at], each]));
  };
  const values = Array.from({ length: 60 }, () => generate(3));
  const jobs = await echo.submitAll(client, values);
  assert.deepEqual(await Promise.all(jobs.map(({ id }) => echo.job(client, id).result())), values, label);
});

/** Returns an instance of each class in a namespace, with content if a constructor takes one of these arguments. */
function instancesOf(namespace: object): object[] {
  const bytes = new Uint8Array([1, 2]);
  const dates = [[2027, 1, 4], [1n], [1n, "UTC"]];
  const given = [
    [[1, 2]],
    ["http://a/?b=1"],
    [{ a: "1" }],
    [[["a", 1]]],
    [bytes.buffer],
    [[], "a"],
    ...dates,
    [() => {}],
    [],
  ];
  return Object.getOwnPropertyNames(namespace).flatMap((name) => {
    const type = /^[A-Z]/.test(name) && Reflect.get(namespace, name);
    if (typeof type !== "function" || !type.prototype || type === Object || type === Buffer) return [];
    // These would connect or keep the process alive.
    for (const each of /WebSocket|EventSource|Channel/.test(name) ? [] : given) {
      try {
        return [new type(...each)];
      } catch {}
    }
    return [Object.create(type.prototype)];
  });
}

test("every built-in class arrives unchanged or is refused", async () => {
  class Customer {
    id = 7;
  }
  const circular: unknown[] = [];
  circular.push(circular);
  const odd = [new Customer(), new Date("never"), new (class Day extends Date {})(), Math, JSON.rawJSON("1"), circular];
  const lossy = [[undefined], Array(1), /a/.exec("a"), { [Symbol("key")]: 1 }, { toJSON: () => 1 }, Number.NaN, 1n];
  const kept = [new Date(0), new Uint8Array([1]), Buffer.from([1]), -0, "\ud800", JSON.parse('{"__proto__":1}')];
  const dictionary = Object.fromEntries(Array.from({ length: 3000 }, (_, id) => [id, new Date(id)]));
  const builtIn = ["globalThis", "Temporal", "Intl", "WebAssembly"].flatMap((name) =>
    instancesOf(Reflect.get(globalThis, name)),
  );
  assert.ok(builtIn.length > 100, `${builtIn.length} classes`);
  const accepted: unknown[] = [];
  for (const value of [...builtIn, ...odd, ...lossy, ...kept, dictionary]) {
    const echoed = await echo.submitAndWait(client, { value }).catch((error) => {
      assert.match(`${error}`, /^TypeError: the payload of echo has .* at "value/);
    });
    if (!echoed) continue;
    assert.deepEqual(echoed, { value });
    accepted.push(value);
  }
  const classes = [Array, Date, Uint8Array].map((type) => builtIn.find((value) => value.constructor === type));
  assert.deepEqual(accepted, [...classes, ...kept, dictionary]);
  const foreign = runInNewContext("({ list: [new Date(0)], row: Object.create(null), absent: undefined })");
  assert.deepEqual(await echo.submitAndWait(client, foreign), { list: [new Date(0)], row: {} });
});

test("results, parameters and progress are checked too", async () => {
  await assert.rejects(resultOf({ id: 1, mode: "error" }, { retries: 1 }), /result has an instance of RangeError/);
  await assert.rejects(resultOf({ id: 1, mode: "progress" }), /progress takes a number/);
  await assert.rejects(client.submit("noop", { headers: new Headers() }), /an instance of Headers/);
  await assert.rejects(client.submit("noop", new Map([["a", "1"]]) as never), /not an instance of Map/);
  const { parameters } = await client.submit("noop", { at: new Date(0) });
  assert.equal(parameters?.entries.at, '"1970-01-01T00:00:00.000Z"');
});

test("parse must restore the classes of a payload", async () => {
  const payload = { links: [new URL("http://a/")] };
  const submit = (restore: (text: string) => unknown) =>
    defineJob<unknown, unknown>("echo", {
      parse: (json) => ({ links: (json as { links: string[] }).links.map(restore) }),
    }).submitAndWait(client, payload);
  assert.deepEqual(await submit((text) => new URL(text)), { links: ["http://a/"] });
  await assert.rejects(submit(String), /URL at "links.0", which parse gets as JSON/);
});

test("no part of a request is dropped", async () => {
  const cron = { action, name: "dropped", schedule: "@yearly" };
  for (const [method, request, message] of [
    [Crons.method.putCron, { ...cron, parameters: { payload: "{}" } }, /parameters option "payload": use entries/],
    [Crons.method.putCron, { ...cron, parameters: { entries: new Map([["a", "1"]]) } }, /must be a plain object/],
    [Jobs.method.submitJobs, { jobs: [{ action, scheduledAt: new Date() }] }, /jobs.0.scheduledAt must be a Timestamp/],
    [Jobs.method.bulkJobs, { operation: "cancel", filter: { action, state: "waiting" } }, /filter option "state"/],
  ] as const) {
    await assert.rejects(client.call(method as never, request as never), message);
  }
});

test("a handle reaches the work through its retries", async () => {
  const job = await mail.submit(client, { id: 1, mode: "fail" }, { retries: 3, delay: "1h" });
  const failOnce = async () => {
    const { id } = await job.job();
    await job.update({ delay: 0 });
    assert.equal((await client.wait(id, { followRetries: false })).status, "error");
    assert.deepEqual([await job.status(), await job.progress()], ["waiting", undefined]);
  };
  await failOnce();
  await failOnce();
  const { scheduledAt } = await job.job();
  await job.update({ payload: { id: 5 } });
  const updated = await job.job();
  assert.deepEqual([updated.scheduledAt, updated.parameters?.entries.id], [scheduledAt, "5"]);
  const lines = Array.fromAsync(client.logs(job.id, { follow: true }), ({ data }) => data);
  await job.update({ scheduledAt: new Date() });
  assert.deepEqual([await job.result(), await job.status(), (await job.progress())?.percent], [5, "done", 50]);
  assert.deepEqual(
    (await lines).filter((line) => /^(failing|sent)$/.test(line)),
    ["failing", "failing", "sent"],
  );
  await assert.rejects(job.update({ delay: 0 }), { code: "CONFLICT" });
  await assert.rejects(job.cancel(), { code: "CONFLICT" });
  await assert.rejects(job.update({}), TypeError);

  const canceled = await mail.submit(client, { id: 1, mode: "fail" }, { retries: 1 });
  await client.wait(canceled.id, { followRetries: false });
  await canceled.cancel();
  assert.equal((await client.wait(canceled.id)).status, "cancel");
});

test("a job of an older version waits outside an application", async () => {
  const job = await defineJob<Mail>("newer").submit(client, { id: 1 });
  for await (const { data } of client.logs(job.id, { follow: true })) {
    assert.match(data, /waiting for code that fits: the payload has version 1/);
    break;
  }
  await job.cancel();
});

test("a handler that never returns fails its job", async () => {
  const job = await mail.submit(client, { id: 1, mode: "stuck" });
  await assert.rejects(job.result(), /the handler never returns/);
  const corrected = await client.retry(job.id, { parameters: { payload: '{"id":4}' } });
  assert.equal(await mail.job(client, corrected.id).result(), 4);
});

test("an invalid payload is refused on both sides", async () => {
  // @ts-expect-error: the type checker refuses it too.
  await assert.rejects(mail.submit(client, { id: "7" }), /id must be a number/);
  await assert.rejects(client.submit(action, { payload: { to: new Set() } }), /Set at "to"/);
  const job = await client.wait((await client.submit(action, { payload: {} }, { retries: 1 })).id);
  assert.deepEqual([job.status, job.retriedById], ["error", ""]);
  await client.delete(job.id);
});

test("an unknown option is refused", async () => {
  // @ts-expect-error: the type checker refuses it too.
  await assert.rejects(async () => resultOf({ id: 1 }, { attempts: 3 }), /"attempts": use retries/);
});

test("a job controls its retries", async () => {
  assert.equal(await mail.submitAndWait(client, { id: 1, mode: "busy" }, { retries: 1 }), 1);
  const gone = await mail.submit(client, { id: 1, mode: "gone" }, { retries: 2 });
  await assert.rejects(gone.result(), /no such address/);
  assert.equal((await client.jobs({ action, failed: true }).next()).value?.id, gone.id);
  await assert.rejects(client.result((await client.retry(gone.id)).id), /no such address/);
  assert.ok((await client.failures({ action })).groups.length > 0);
  await client.dismiss(gone.id);
  await assert.rejects(client.retry(gone.id, { failed: true }), /was dismissed/);
});

test("a debounced job gets the last payload", async () => {
  const options = { uniqueKey: "edit", uniqueReplace: true, delay: "1h" };
  const first = await mail.submit(client, { id: 1 }, options);
  const last = await mail.submit(client, { id: 2 }, { ...options, delayMax: 0 });
  assert.deepEqual([last.id, last.existing, await first.result()], [first.id, true, 2]);
});

test("keys find the jobs of a paused queue", async () => {
  await client.call(Queues.method.pauseQueue, { action });
  const after = [];
  for (const options of [{ idempotencyKey: "a" }, { uniqueKey: "a", uniqueUntil: "started" as const }]) {
    after.push((await mail.submit(client, { id: 1 }, options)).id);
    const { id, existing } = await mail.submit(client, { id: 1 }, options);
    assert.deepEqual([id, existing], [after.at(-1), "uniqueKey" in options]);
  }
  const last = await mail.submit(client, { id: 2, mode: "forward" }, { after });
  assert.equal((await client.job(last.id)).waitDetail?.kind, "after");
  await client.call(Queues.method.resumeQueue, { action });
  assert.equal((await client.result(String(await last.result()))).json(), 2);
});

test("a kept-alive connection does not retire the process", async () => {
  const payload = { id: 1, mode: "fetch", url: `http://${host}` };
  assert.equal(await resultOf(payload), await resultOf(payload));
});

test("a warm job avoids the connections that closed before it", async () => {
  for (const mode of ["post", "post", "fetch", "fetch"]) {
    await resultOf({ id: 1, mode, url: `http://${host}` });
    server.closeAllConnections();
  }
});

test("the lines of a pino transport reach their own job", async () => {
  const job = await mail.submit(client, { id: 1, mode: "log" });
  await job.result();
  assert.match((await client.logs(job.id).next()).value?.data ?? "", new RegExp(job.id));
});

test("a job's span is a child of the submitter's", async () => {
  const span = await trace.getTracer("web").startActiveSpan("request", (own) => resultOf({ id: 1 }).then(() => own));
  assert.equal(await resultOf({ id: 1, mode: "parent" }), span.spanContext().spanId);
});

test("a report to Sentry has the data of its own job only", async () => {
  const keys = { command: [process.execPath, import.meta.filename], reuse: 100, where: "name == 000000000002" };
  const lines = Object.entries(keys).map(([key, value]) => `${key} = ${JSON.stringify(value)}`);
  const action = ["[actions.reported]", ...lines, `environment.SENTRY_DSN = "http://key@${host}/1"`];
  await client.call(Declarations.method.declare, { text: ['set = "reported"', ...action].join("\n") });
  const users = ["kim@example.org", "lee@example.org", undefined, "max@example.org"];
  const [traces, pids] = [new Set(), new Set()];
  for (const user of users.slice(1)) {
    const pid = await reported.submitAndWait(client, { id: 1, mode: "pid", user: users[0] });
    const job = await reported.submit(client, { id: 1, mode: "refuse", ...(user && { user }) });
    await assert.rejects(job.result(), new RegExp(`out of stamps in ${pid}`));
    const items = bodies.flatMap((body) => body.split("\n"));
    const text = items.find((item) => item.includes('"exception"') && item.includes(job.id)) ?? "{}";
    // A report also has the lines of this file around the error.
    const { exception: _, ...event } = JSON.parse(text);
    assert.deepEqual(new Set(JSON.stringify(event).match(/\w+@example.org/g)), new Set(user && [user]));
    assert.equal(event.user?.email, user);
    traces.add(event.contexts.trace.trace_id);
    pids.add(pid);
  }
  assert.equal(traces.size, users.length - 1);
  assert.equal(pids.size, 1, "flushing has retired the process");
});

test("the pending loser of a race retires its process", async () => {
  assert.notEqual(await resultOf({ id: 1, mode: "race" }), await resultOf({ id: 1, mode: "pid" }));
});

test("a store that a hook enters ends with its job", async () => {
  const stores = [await resultOf({ id: 42, mode: "tenant" }), await resultOf({ id: 1, mode: "tenant" })];
  assert.deepEqual(stores, ["acme", "undefined"]);
});

test("an oversized batch does not break later calls", async () => {
  const own = new commonJs.Client({ addresses: process.env.STINT_ADDRESS?.split(",")[0] });
  await assert.rejects(own.submitAll(action, Array(120).fill({ text: "x".repeat(100_000) })), { code: "TOO_LARGE" });
  await own.submit("noop");
});

test("connecting does not parse the CA certificates again", async ({ mock }) => {
  const own = new Client();
  const parse = mock.method(tls, "createSecureContext");
  await own.submit("noop");
  assert.equal(parse.mock.callCount(), 0);
});

test("an address can be an IPv6 literal", async () => {
  const [ip, port] = process.env.STINT_ADDRESS?.split(/[:,]/) ?? [];
  await new Client({ addresses: `[::ffff:${ip}]:${port}`, serverName: "stint" }).submit("noop");
});
