/**
 * Turns SIGTERM into `run.signal`, and keeps the program's own shutdown hooks from ending the process before its job.
 *
 * Such a hook closes its server, and then raises the signal again or calls `process.exit`, while the job may still be
 * cleaning up. The process exits after that job anyway, and the worker kills it after `stop_timeout`.
 */

import { AsyncLocalStorage } from "node:async_hooks";

interface RunningJob {
  readonly controller: AbortController;
  /** Whether the job has read its signal. Any other job relies on the program's hooks to stop it. */
  isWatching: boolean;
}

export class Stop {
  #reason: Error | undefined;
  #job: RunningJob | undefined;
  readonly #isInJob = new AsyncLocalStorage<boolean>();

  constructor() {
    const listener = () => this.#onSignal();
    // The program's hooks are older, and one may exit without waiting for anything.
    process.prependListener("SIGTERM", listener);
    // Without a listener, a repeated signal would end the process. Some hooks remove all listeners to achieve that.
    process.on("removeListener", (event, removed) => {
      if (event === "SIGTERM" && removed === listener) process.on("SIGTERM", listener);
    });
    const exit = process.exit.bind(process);
    process.exit = ((...code) => (this.#isExitPremature() ? undefined : exit(...code))) as typeof process.exit;
  }

  /** Whether the process has got SIGTERM. */
  get isRequested(): boolean {
    return this.#reason !== undefined;
  }

  /** Runs a job, and passes it the function that returns its signal. */
  async protect<T>(work: (signal: () => AbortSignal) => Promise<T>): Promise<T> {
    const job = { controller: new AbortController(), isWatching: false };
    if (this.#reason) job.controller.abort(this.#reason);
    this.#job = job;
    try {
      return await this.#isInJob.run(true, work, () => {
        job.isWatching = true;
        return job.controller.signal;
      });
    } finally {
      this.#job = undefined;
    }
  }

  #onSignal(): void {
    this.#reason ??= new Error("the job was stopped with SIGTERM");
    // The signal's listeners are the job's own code, which may exit.
    this.#isInJob.run(true, () => this.#job?.controller.abort(this.#reason));
  }

  #isExitPremature(): boolean {
    return this.isRequested && this.#job?.isWatching === true && !this.#isInJob.getStore();
  }
}
