/** Lets a job wait if its worker has the code of an action before the cluster has its declaration. */

import { randomUUID } from "node:crypto";
import { DEPLOYMENT_WAIT_SECONDS } from "./limits.js";

/** The actions of the application whose jobs this process runs. */
export const ownActions = new Set<string>();

export async function onceDeployed<Options extends { idempotencyKey?: string | undefined }, T>(
  action: string,
  given: Options | undefined,
  submit: (options: Options | undefined) => Promise<T>,
): Promise<T> {
  if (!ownActions.has(action)) return submit(given);
  // All tries share a key, because a copy of a refused call may have been applied.
  const options = { ...given, idempotencyKey: given?.idempotencyKey || randomUUID() } as Options;
  for (let seconds = 0; seconds < DEPLOYMENT_WAIT_SECONDS; seconds++) {
    try {
      return await submit(options);
    } catch (error) {
      if (!["NOT_AUTHORIZED", "NO_SUCH_ACTION"].includes(Object(error).code)) throw error;
      if (seconds === 0) console.error(`stint: waiting for \`deploy\` to declare ${action}: ${error}`);
    }
    await new Promise((done) => setTimeout(done, 1000));
  }
  return submit(options);
}
