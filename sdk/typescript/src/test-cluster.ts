/** Runs `stint dev` for tests, and kills and restarts its replicas. */

import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Client } from "./client.js";
import { Cluster, Declarations, Workers } from "./gen/index.js";
import { BACKOFF_MIN_MS, TEST_CLUSTER_TIMEOUT_MS, TEST_PORT_FIRST, TEST_PORTS } from "./limits.js";
import { testing } from "./test-state.js";

const REPLICAS = 3;
const CLIENT_VARIABLES = ["STINT_ADDRESS", "STINT_TOKEN", "STINT_CA", "STINT_CONTEXT"];

/** Starts three replicas on loopback, and makes them the default of all clients in this process until they stop. */
export async function startCluster({ program = "stint" }: { program?: string } = {}): Promise<TestCluster> {
  const port = await freePorts(2 * REPLICAS);
  if (testing.address) throw new Error("a test cluster is running already: stop it first");
  // A test may change the directory before a restart.
  const cluster = new TestCluster(program.includes("/") ? resolve(program) : program, port);
  try {
    await cluster.started;
    return cluster;
  } catch (error) {
    await cluster.stop();
    throw error;
  }
}

/** A running `stint dev`, from `startCluster`. */
export class TestCluster implements AsyncDisposable {
  readonly address: string;
  readonly client: Client;
  readonly started: Promise<void>;
  readonly #work = mkdtempSync(join(tmpdir(), "stint-"));
  readonly #environment: NodeJS.ProcessEnv;
  readonly #previous = CLIENT_VARIABLES.map((name) => [name, process.env[name]] as const);
  readonly #dev: ChildProcess;
  readonly #watcher: ChildProcess;
  readonly #restarted = new Map<string, ChildProcess>();
  #killed: string | undefined;

  constructor(
    private readonly program: string,
    port: number,
  ) {
    this.address = Array.from({ length: REPLICAS }, (_, offset) => `127.0.0.1:${port + offset}`).join(",");
    const isKept = (name: string) => !name.startsWith("STINT_") || name === "STINT_WORKER__PASS_ENVIRONMENT";
    const kept = Object.entries(process.env).filter(([name]) => isKept(name));
    // The workers pass this to every job as STINT_ADDRESS, however its action was declared.
    this.#environment = { ...Object.fromEntries(kept), STINT_TEST_CLUSTER: this.address };
    const [actions, ports] = [
      join(this.#work, "actions.toml"),
      [`--client-port=${port}`, `--peer-port=${port + REPLICAS}`],
    ];
    writeFileSync(actions, "");
    this.#dev = this.#spawn("log", "ignore", [
      "dev",
      `--data-dir=${this.#work}/data`,
      `--actions=${actions}`,
      ...ports,
    ]);
    // A process that is killed, as by a timeout, runs no cleanup. The end of this pipe then stops the cluster.
    const watch = ["-c", 'read -r _; kill "$0"', `${this.#dev.pid}`];
    this.#watcher = spawn("/bin/sh", watch, { stdio: ["pipe", "ignore", "ignore"] });
    for (const name of CLIENT_VARIABLES) delete process.env[name];
    process.env.STINT_ADDRESS = testing.address = this.address;
    this.client = new Client();
    this.started = this.#waitForStart();
  }

  /** Deploys the script that calls `serveApplication`. Its jobs run with this Node.js, in the current directory. */
  async deploy(script: string | URL, { execArgv = [] }: { execArgv?: readonly string[] } = {}): Promise<void> {
    const path = script instanceof URL ? fileURLToPath(script) : script;
    await promisify(execFile)(process.execPath, [...execArgv, path, "deploy", "--take-over"], { env: process.env });
  }

  /** Applies the text of a jobs file. */
  async apply(text: string): Promise<void> {
    await this.client.call(Declarations.method.declare, { text, takeOver: true });
  }

  /** Kills the leader and its running jobs with SIGKILL, and returns its id. The other replicas take over. */
  async killLeader(): Promise<string> {
    if (this.#killed) throw new Error(`replica ${this.#killed} is still down, and a cluster needs two: call restart()`);
    const leader = await waitFor("a leader", async () => {
      // Unlike the status, this read makes the replica catch up with the leader.
      await this.client.call(Workers.method.listWorkers, {});
      return (await this.client.call(Cluster.method.getClusterStatus, {})).leader;
    });
    const printed = this.#output("log").match(new RegExp(`^${leader} +\\w+ +(\\d+) `, "m"))?.[1];
    const pid = this.#restarted.get(leader)?.pid ?? Number(printed);
    if (!pid) throw new Error(`\`stint dev\` did not print the process of replica ${leader}:\n${this.#output("log")}`);
    process.kill(pid, "SIGKILL");
    await waitFor(`replica ${leader} to exit`, () => !existsSync(`/proc/${pid}`));
    this.#killed = leader;
    return leader;
  }

  /** Starts the killed replica, if there is one, and waits until its worker is back. */
  async restart(): Promise<void> {
    const id = this.#killed;
    if (!id) return;
    const epoch = async () => {
      const { workers } = await this.client.call(Workers.method.listWorkers, {});
      return workers.find((worker) => worker.id === id)?.epoch ?? 0n;
    };
    const before = await epoch();
    // `stint dev` holds this FIFO open, so the replica stops together with the others.
    const [line, log] = [openSync(`${this.#work}/data/line`, "r"), `data/${id}.log`];
    const replica = this.#spawn(log, line, ["serve", "--stop-on-stdin-eof", `--config=${this.#work}/data/${id}.toml`]);
    closeSync(line);
    this.#restarted.set(id, replica);
    await waitFor(`replica ${id}`, async () => hasExited(replica) || (await epoch()) > before);
    if (hasExited(replica)) throw new Error(`replica ${id} did not start:\n${this.#output(log)}`);
    this.#killed = undefined;
  }

  /** Stops the cluster, removes its data, and gives clients their previous default back. */
  async stop(): Promise<void> {
    if (testing.address !== this.address) return;
    testing.address = undefined;
    for (const [name, value] of this.#previous) {
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    }
    this.client.close();
    await end(this.#watcher, "SIGKILL");
    await Promise.all([end(this.#dev, "SIGINT"), ...this.#restarted.values().map((each) => end(each, "SIGKILL"))]);
    rmSync(this.#work, { recursive: true, force: true, maxRetries: 3 });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  #spawn(log: string, input: "ignore" | number, words: string[]): ChildProcess {
    const output = openSync(join(this.#work, log), "a");
    const child = spawn(this.program, words, { stdio: [input, output, output], env: this.#environment });
    closeSync(output);
    // Such a process has no pid.
    return child.on("error", () => {});
  }

  async #waitForStart(): Promise<void> {
    if (!this.#dev.pid) throw new Error(`cannot start ${this.program}: install stint, or pass its path as program`);
    // The last line of the banner says how to stop the cluster.
    await waitFor("`stint dev`", () => hasExited(this.#dev) || this.#output("log").includes("Ctrl-C"));
    if (hasExited(this.#dev)) throw new Error(`\`stint dev\` did not start:\n${this.#output("log")}`);
  }

  #output(log: string): string {
    return readFileSync(join(this.#work, log), "utf8");
  }
}

function hasExited({ pid, exitCode, signalCode }: ChildProcess): boolean {
  return !pid || exitCode !== null || signalCode !== null;
}

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (!hasExited(child) && child.kill(signal)) await once(child, "exit");
}

async function waitFor<T>(what: string, poll: () => T | Promise<T>): Promise<T> {
  for (const end = performance.now() + TEST_CLUSTER_TIMEOUT_MS; performance.now() < end; await sleep(BACKOFF_MIN_MS)) {
    const found = await poll();
    if (found) return found;
  }
  throw new Error(`waited ${TEST_CLUSTER_TIMEOUT_MS / 1000} s for ${what}`);
}

/** Returns the first of several consecutive free ports. A random start keeps parallel test runs apart. */
async function freePorts(count: number): Promise<number> {
  const isFree = (port: number) =>
    new Promise<boolean>((done) => {
      const server = createServer().on("error", () => done(false));
      server.listen(port, "127.0.0.1", () => server.close(() => done(true)));
    });
  const ranges = Math.floor(TEST_PORTS / count);
  for (let [step, start] = [0, Math.floor(Math.random() * ranges)]; step < ranges; step++) {
    const first = TEST_PORT_FIRST + ((start + step) % ranges) * count;
    if ((await Promise.all(Array.from({ length: count }, (_, at) => isFree(first + at)))).every(Boolean)) return first;
  }
  throw new Error(`there are no ${count} consecutive free ports from ${TEST_PORT_FIRST} on`);
}
