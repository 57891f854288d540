/** Deploys this file as releases of a TypeScript application, which first counts euros and then cents. */

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "@stint/client";
import { type DefinitionOptions, defineJob, serveApplication } from "@stint/client/job";
import { Crons, Declarations, Queues } from "@stint/client/v0";

interface Charge {
  amount: number;
  coupon?: string;
}

const MEBIBYTE = 1 << 20;
const action = "charge";
const RELEASES = {
  euros: { parameters: ({ coupon }) => ({ coupon }) },
  cents: { version: 2, parse: (json) => json as Charge },
  converting: {
    version: 2,
    parse(json, version) {
      const { amount } = json as Charge;
      assert.ok(amount > 0, "the amount must be positive");
      return { amount: version < 2 ? amount * 100 : amount };
    },
  },
} satisfies Record<string, DefinitionOptions<Charge>>;
type Release = keyof typeof RELEASES;

const charge = (release: Release) => defineJob<Charge, number>(action, RELEASES[release]);
const purge = (release: Release) =>
  defineJob<unknown, number>("purge", {
    version: release === "euros" ? 1 : 2,
    parse: release === "converting" ? (_, version) => version : undefined,
  });
const shout = defineJob<string, string>("shout");

/** The ways in which the shutdown hooks of frameworks end a process. */
const SHUTDOWNS: Record<string, () => unknown> = {
  raise: () => process.off("SIGTERM", shutDown).kill(process.pid),
  raiseAlone: () => process.removeAllListeners("SIGTERM").kill(process.pid),
  exit: () => process.exit(0),
};
const stream = defineJob<{ hook: string; isWatching: boolean }>("stream");
let chosenHook = "";
const shutDown = () => SHUTDOWNS[chosenHook]?.();

const release = process.env.RELEASE as Release | undefined;
if (release) {
  process.on("SIGTERM", shutDown);
  const payload = { amount: release === "euros" ? 1 : 100 };
  await serveApplication({
    name: "billing",
    defaults: { where: "name == 000000000002", environment: { RELEASE: release } },
    jobs: [
      charge(release).handle(({ amount }) => amount, { schedules: [{ name: "fee", schedule: "0 0 29 2 *", payload }] }),
      purge(release).handle((version) => Number(version ?? 0)),
      shout.handle((text) => text.toUpperCase() + execFileSync("/bin/true")),
      stream.handle(async ({ hook, isWatching }, run) => {
        chosenHook = hook;
        const stopped = sleep(600_000, 0, { signal: isWatching ? run.signal : undefined });
        console.log("started");
        await stopped.catch(() => sleep(50));
        console.log("cleaned up");
      }),
    ],
  });
}

const client = new Client();
before(() => deploy("euros"));
after(() => client.call(Declarations.method.declare, { text: 'set = "billing"', prune: true }));

/** Deploys a release, and returns the warnings. */
function deploy(release: Release): string {
  const words = [import.meta.filename, "deploy", "--revision", release];
  const { status, stderr } = spawnSync(process.execPath, words, { env: { ...process.env, RELEASE: release } });
  assert.equal(status, 0, `${stderr}`);
  return `${stderr}`;
}

const runSchedule = async (name: string) => (await client.call(Crons.method.runCron, { action, name })).id;

test("a payload and a result may have 1 MiB", async () => {
  for (const length of [MEBIBYTE - 2, 1, MEBIBYTE - 2]) {
    const job = await shout.submit(client, "x".repeat(length));
    assert.ok((await job.result()) === "X".repeat(length));
    assert.equal((await client.job(job.id)).resultReference, undefined);
  }
  await assert.rejects(shout.submit(client, "x".repeat(2 * MEBIBYTE)), { name: "RefusedError" });
});

test("a shutdown hook lets a canceled job clean up", async () => {
  const watching = Object.keys(SHUTDOWNS).map((hook) => ({ hook, isWatching: true }));
  for (const payload of [...watching, { hook: "exit", isWatching: false }]) {
    const job = await stream.submit(client, payload, { stopTimeout: "10m" });
    const lines = [];
    for await (const { data, source } of client.logs(job.id, { follow: true })) {
      if (data === "started") await job.cancel();
      if (source === "stdout") lines.push(data);
    }
    assert.deepEqual(lines, payload.isWatching ? ["started", "cleaned up"] : ["started"], payload.hook);
  }
});

test("older payloads wait for code that converts them", async () => {
  const [old, current] = [charge("euros"), charge("converting")];
  const yearly = { schedule: "0 0 29 2 *", retries: 0 };
  assert.ok((await old.schedule(client, { amount: 5 }, { ...yearly, name: "kim" })).noRetries);
  await old.schedule(client, { amount: 0 }, { ...yearly, name: "lee" });
  await client.call(Queues.method.pauseQueue, { action });
  const [queued, replaced] = await old.submitAll(client, [{ amount: 5 }, { amount: 5, coupon: "spring" }]);
  const corrected = await old.submit(client, { amount: 1 });
  await corrected.update({ payload: { amount: 5 } });
  const ids = [queued.id, corrected.id, await runSchedule("kim")];
  await purge("euros").schedule(client, undefined, { ...yearly, name: "bare" });
  const bare = await purge("euros").submit(client, undefined, { delay: "1h" });
  await assert.rejects(old.job(client, bare.id).update({ payload: { amount: 5 } }), /belongs to the action purge/);

  const warnings = deploy("cents");
  assert.match(warnings, /bare/);
  await bare.update({ delay: 0 });
  assert.match(warnings, /kim/);
  assert.doesNotMatch(warnings, /fee/);
  await client.call(Queues.method.resumeQueue, { action });
  await current.job(client, replaced.id).update({ payload: { amount: 700 } });
  assert.equal(await current.job(client, replaced.id).result(), 700);
  assert.deepEqual(Object.keys((await replaced.job()).parameters?.entries ?? {}), ["payload"]);
  for (const id of [...ids, bare.id]) {
    const job = await client.job(id);
    assert.deepEqual([job.status, job.attempt], ["waiting", 0]);
    assert.match(job.waitReason, /version 1/);
  }

  assert.match(deploy("converting"), /^warning: .* schedule "lee" of charge: .*must be positive\n$/);
  ids.push(await runSchedule("kim"), await runSchedule("fee"));
  assert.deepEqual(await Promise.all(ids.map((id) => current.job(client, id).result())), [500, 500, 500, 500, 100]);
  assert.equal(await purge("converting").job(client, bare.id).result(), 1);
  await client.call(Crons.method.deleteCron, { action: "purge", name: "bare" });
  const refused = await runSchedule("lee");
  while (!(await client.job(refused)).attempts[0]?.end) await sleep(20);
  assert.equal((await client.job(refused)).status, "waiting");
  await client.delete(refused);
  for (const name of ["kim", "lee"]) await client.call(Crons.method.deleteCron, { action, name });
});
