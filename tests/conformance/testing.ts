/** Tests eager mode and the test cluster. The same cases run in both, so eager mode must do what a cluster does. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { createRequire } from "node:module";
import { test } from "node:test";
import { Client } from "@stint/client";
import { type Application, defineJob, NoRetry, Snooze, serveApplication } from "@stint/client/job";
import { eager, startCluster } from "@stint/client/testing";

// This client exists before any test cluster, and must use it all the same.
const client = new Client();
const tenant = new AsyncLocalStorage<string>();
const echo = defineJob<unknown, unknown>("echo");
const flaky = defineJob<"throw" | "snooze" | "refuse" | "large" | "tenant", string | number>("flaky");
const parent = defineJob<number, unknown[]>("parent");
const keyed = defineJob<void, unknown>("keyed");
const first = defineJob<void, string>("first");
const application: Application = {
  name: "testing",
  defaults: { retries: 1, backoff: "0s", max_running: 1 },
  jobs: [
    echo.handle((value) => value),
    flaky.handle((mode, run) => {
      if (mode === "refuse") throw new NoRetry("no such address");
      if (mode === "large") return "x".repeat(1 << 21);
      if (mode === "tenant") return `${tenant.getStore()}`;
      if (run.attempt === 1) throw mode === "snooze" ? new Snooze(1) : new Error("out of paper");
      run.progress(50, "half");
      return run.retriesLeft;
    }),
    // With a limit of one, the children run only while their parent lends them its place.
    parent.handle((length) => Promise.all(Array.from({ length }, (_, index) => echo.submitAndWait(client, index)))),
    keyed.handle(
      (_, run) => flaky.submitAndWait(client, run.attempt > 1 ? "tenant" : "refuse", { idempotencyKey: "child" }),
      { children: true },
    ),
    first.handle(async (_, run) => (await echo.submit(client, "later", { after: [run.id] })).id),
  ],
};
if (process.argv[2] === "deploy" || process.env.STINT_JOB_ID !== undefined) await serveApplication(application);

async function checkJobs(): Promise<void> {
  const value = { at: new Date(0), bytes: Buffer.from([1]) };
  assert.deepEqual(await echo.submitAndWait(client, value), value);
  await assert.rejects(echo.submit(client, new Map()), /an instance of Map/);
  await assert.rejects(echo.submit(client, "x".repeat(1 << 21)), { code: "INVALID_PARAMETERS" });
  await assert.rejects(echo.submit(client, 1, { attempts: 2 } as never), /use retries/);
  await assert.rejects(defineJob("absent").submit(client), { code: "NO_SUCH_ACTION" });

  const [retried, snoozed, refused, large] = await flaky.submitAll(client, ["throw", "snooze", "refuse", "large"]);
  assert.deepEqual([await retried.result(), await snoozed.result(), (await retried.progress())?.percent], [0, 1, 50]);
  await assert.rejects(refused.result(), /no such address/);
  await assert.rejects(large.result(), { name: "JobFailedError" });
  await assert.rejects(flaky.submitAndWait(client, "throw", { retries: 0 }), /out of paper/);
  assert.equal(await tenant.run("acme", () => flaky.submitAndWait(client, "tenant")), "undefined");
  await assert.rejects(retried.cancel(), { code: "CONFLICT" });
  await assert.rejects(retried.update({ delay: 0 }), { code: "CONFLICT" });

  const { id } = await echo.submit(client, 1, { idempotencyKey: "once" });
  assert.equal((await echo.submit(client, 1, { idempotencyKey: "once" })).id, id);
  await assert.rejects(echo.submit(client, 2, { idempotencyKey: "once" }), { code: "CONFLICT" });
  await assert.rejects(echo.submit(client, 1, { idempotencyKey: "once", priority: 1 }), { code: "CONFLICT" });
  for (const options of [
    { idempotencyKey: "a b" },
    { priority: 101 },
    { deadline: "soon" },
    { after: [id], when: "x" },
  ]) {
    await assert.rejects(echo.submit(client, 1, options), { code: "INVALID_PARAMETERS" });
  }

  const canceled = await echo.submit(client, 1, { after: [refused.id] });
  const skipped = await echo.submit(client, 1, { after: [id], when: "failure" });
  const running = [];
  for (const [name, before] of Object.entries({ refused, canceled, skipped })) {
    for (const when of ["success", "failure", "none_failed"]) {
      if (await echo.submitAndWait(client, 1, { after: [before.id], when }).catch(() => 0))
        running.push(`${name} ${when}`);
    }
  }
  assert.deepEqual(running, ["refused failure", "canceled failure", "skipped none_failed"]);
  assert.equal(await echo.job(client, await first.submitAndWait(client)).result(), "later");
  assert.equal(await keyed.submitAndWait(client), "undefined");
  assert.deepEqual(await parent.submitAndWait(client, 8), [0, 1, 2, 3, 4, 5, 6, 7]);
}

test("eager mode runs jobs as a cluster does", async () => {
  using _ = eager(application);
  await checkJobs();
});

test("eager mode records submissions and calls hooks", async () => {
  const called: string[] = [];
  const hooks = ["before", "onFailure", "onFinalFailure", "after"].map((name) => [name, () => called.push(name)]);
  using state = eager(application, Object.fromEntries(hooks));
  const commonJs: typeof import("@stint/client") = createRequire(import.meta.url)("@stint/client");
  await commonJs.defineJob<string>("flaky").submit(new commonJs.Client(), "refuse", { priority: 70 });
  await echo.schedule(client, 1, { name: "daily", schedule: "@daily" });
  const [{ payload, request, status, attempts, error }] = state.jobs;
  assert.deepEqual([payload, request.priority, status, attempts], ["refuse", 70, "error", 1]);
  assert.ok(error instanceof NoRetry);
  assert.deepEqual([called, state.schedules[0].name], [hooks.map(([name]) => name), "daily"]);
});

test("eager mode never holds its caller for good", async () => {
  const { promise: gate, resolve: open } = Promise.withResolvers<void>();
  const stop = new AbortController();
  const stuck = () => {
    stop.abort(new Error("enough"));
    return gate;
  };
  using state = eager([
    echo.handle(stuck),
    first.handle(async () => (await first.submit(client)).id, { submits: ["first"] }),
  ]);
  await assert.rejects(echo.submitAndWait(client, 1, { signal: stop.signal }), /enough/);
  open();
  await first.submit(client);
  assert.match(`${state.jobs.at(-1)?.error}`, /in a chain/);
});

test("a test cluster runs jobs through a failover", async () => {
  const before = process.env.STINT_ADDRESS;
  {
    await using cluster = await startCluster({ program: process.env.STINT_UNDER_TEST });
    await assert.rejects(startCluster(), /running already/);
    await cluster.deploy(import.meta.filename);
    await checkJobs();
    const jobs = await echo.submitAll(client, [1, 2, 3, 4, 5, 6], { delay: "1h" });
    const results = Promise.all(jobs.map((job) => job.result()));
    const killed = await cluster.killLeader();
    await assert.rejects(cluster.killLeader(), new RegExp(`${killed} is still down`));
    await cluster.restart();
    for (const job of jobs) await job.update({ delay: 0 });
    assert.deepEqual(await results, [1, 2, 3, 4, 5, 6]);
  }
  assert.equal(process.env.STINT_ADDRESS, before);
  await assert.rejects(startCluster({ program: "./absent" }), /cannot start/);
});
