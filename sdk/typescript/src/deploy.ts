/** The commands `deploy` and `declare` of an application's program. */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { relative } from "node:path";
import { parseArgs } from "node:util";
import { stringify } from "smol-toml";
import { type Application, codeFiles, versionsOf } from "./application.js";
import { Client } from "./client.js";
import type { ActionHandler, ActionKeys } from "./definition.js";
import { oldestVersionOf, versionOf } from "./encoding.js";
import { Crons, Declarations } from "./gen/index.js";
import { APPLICATION_REUSE, WARNINGS_MAX } from "./limits.js";

const USAGE =
  "usage: deploy|declare [--watch] [--dry-run] [--prune|--keep] [--take-over] " +
  "[--directory DIR] [--node PROGRAM] [--revision TEXT] [--set NAME]";
const FLAG = { type: "boolean" } as const;
const TEXT = { type: "string" } as const;
const FLAGS = { watch: FLAG, "dry-run": FLAG, prune: FLAG, keep: FLAG, "take-over": FLAG };
const TEXTS = { directory: TEXT, node: TEXT, revision: TEXT, set: TEXT };

/** Runs the command in the program's arguments, and returns the exit code. */
export async function runCommand(application: Application): Promise<number> {
  const { values, positionals } = parseArgs({ options: { ...FLAGS, ...TEXTS }, allowPositionals: true });
  const command = positionals.join(" ");
  if (command !== "deploy" && command !== "declare") throw new Error(USAGE);
  if (values.watch) return watch();
  const text = declarations(application, values);
  if (command === "declare") {
    console.log(text);
    return 0;
  }
  const { "dry-run": dryRun, prune, keep, "take-over": takeOver } = values;
  const request = { text, dryRun, prune, keep, takeOver, application: application.name };
  const client = new Client();
  const response = await client.call(Declarations.method.declare, request);
  for (const difference of response.differences) console.log(difference.text.trimEnd());
  if (response.leftOut) console.log(`and ${response.leftOut} more changes`);
  for (const line of response.remaining) console.log(`! ${line}`);
  for (const warning of response.warnings) console.error(`warning: ${warning}`);
  try {
    const replacedSet = response.dryRun ? response.set : undefined;
    const lines = await Array.fromAsync(unreadable(client, application.jobs, replacedSet));
    for (const line of lines.slice(0, WARNINGS_MAX)) console.error(`warning: ${line}`);
    if (lines.length > WARNINGS_MAX) console.error(`warning: and ${lines.length - WARNINGS_MAX} more schedules`);
  } catch (error) {
    console.error(`warning: cannot check the payloads of the schedules: ${error}`);
  }
  const outcome = response.dryRun ? "dry run, nothing was changed" : "deployed";
  console.log(`set ${response.set}: ${response.changed ? outcome : "nothing to change"}`);
  return response.changed && response.dryRun ? 2 : 0;
}

async function watch(): Promise<number> {
  const own = process.argv.slice(1).filter((word) => word !== "--watch");
  const child = spawn(process.execPath, ["--watch", ...process.execArgv, ...own], { stdio: "inherit" });
  process.once("SIGTERM", () => child.kill());
  return (await once(child, "exit"))[0] ?? 0;
}

function declarations({ name, jobs, defaults }: Application, given: { [key in keyof typeof TEXTS]?: string }): string {
  const script = relative(".", realpathSync(process.argv[1] ?? "."));
  const options = process.execArgv.filter((word) => !/^--(watch|inspect)/.test(word));
  // The shell's name for this directory keeps a symlink such as `current`.
  const shown = process.env.PWD ?? "";
  const application = {
    command: [given.node ?? process.execPath, ...options, script].map((word) => word.replace(/[{}]/g, "$&$&")),
    working_dir:
      given.directory ?? (existsSync(shown) && realpathSync(shown) === process.cwd() ? shown : process.cwd()),
    code_revision: given.revision ?? fingerprint(),
    describe: true,
    large_values: true,
    reuse: APPLICATION_REUSE,
    ...defaults,
  };
  const actions: Record<string, object> = {};
  for (const job of jobs) {
    if (Object.hasOwn(actions, job.action)) throw new Error(`two handlers have the action "${job.action}"`);
    const { oldest, newest } = versionsOf(job);
    const versions = { code_version: newest, ...(oldest < newest && { code_reads_from: oldest }) };
    const given = job.keys?.schedules;
    const schedules = Array.isArray(given) && { schedules: given.map((each) => declaredSchedule(job, each)) };
    // A shared process is not replaced after a number of jobs, unless the application asks for that.
    const { concurrency = 1, reuse } = { ...defaults, ...job.keys };
    const lasting = Number(concurrency) > 1 && reuse === undefined && { reuse: 0 };
    actions[job.action] = { application: name, ...versions, ...lasting, ...job.keys, ...schedules };
  }
  return stringify({ set: given.set ?? name, applications: { [name]: application }, actions });
}

/** Replaces the `payload` of a schedule with the parameters that a submission would have. */
function declaredSchedule({ format }: ActionHandler, schedule: ActionKeys): ActionKeys {
  const { payload, ...keys } = schedule;
  if (payload === undefined || !format) return schedule;
  const written = Object.entries(format.write(payload));
  const table = (key: "text" | "encoding") => Object.fromEntries(written.map(([name, each]) => [name, each[key]]));
  return { ...keys, parameters: { ...Object(keys.parameters), ...table("text") }, encodings: table("encoding") };
}

/** Yields a warning for each stored schedule whose payload the code refuses. The cluster names those of other versions. */
async function* unreadable(
  client: Client,
  jobs: readonly ActionHandler[],
  replacedSet?: string,
): AsyncGenerator<string> {
  for (const { action, format, version = 1 } of jobs) {
    for await (const { crons } of client.pages(Crons.method.listCrons, { action, all: true })) {
      for (const { name, set, parameters, encodings } of crons) {
        const encoding = encodings?.entries.payload ?? "";
        const written = versionOf(encoding) ?? oldestVersionOf(Object.values(encodings?.entries ?? {})) ?? version;
        if (set === replacedSet || !format?.reads(written)) continue;
        try {
          format.read(parameters?.entries.payload ?? "", encoding, written);
        } catch (error) {
          yield `this code cannot read the payload of the schedule ${name && `"${name}" `}of ${action}: ${error}`;
        }
      }
    }
  }
}

function fingerprint(): string {
  const hash = createHash("sha256");
  for (const file of codeFiles().sort()) hash.update(relative(".", file)).update(readFileSync(file));
  return hash.digest("hex").slice(0, 16);
}
