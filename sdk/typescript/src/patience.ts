/** How long calls and streams wait for a replica that may have gone silent. */

import * as limits from "./limits.js";

/** The usual duration of a client's calls, and its budget for sending a copy to a second replica. */
export class Hedging {
  #usualMs = 0;
  #spent = 0;

  get delayMs(): number {
    return Math.max(limits.HEDGE_DELAY_MIN_MS, limits.HEDGE_FACTOR * this.#usualMs);
  }

  spend(): boolean {
    const fits = this.#spent < limits.HEDGE_BURST * limits.HEDGE_COST;
    if (fits) this.#spent += limits.HEDGE_COST;
    return fits;
  }

  /** Records an answer, with its duration if that is typical. A copy that has answered first costs nothing. */
  record(ms: number | undefined, isCopy: boolean): void {
    if (ms !== undefined) this.#usualMs += (ms - this.#usualMs) / 8;
    this.#spent = Math.max(0, this.#spent - (isCopy ? limits.HEDGE_COST : 1));
  }
}

/** The idle timeout of one stream. It grows while attempts bring no message, to suit a slow cluster. */
export class Silence {
  attempts = 0;

  get timeoutMs(): number {
    return limits.STREAM_IDLE_MS << Math.min(Math.max(this.attempts - 1, 0), 4);
  }
}
