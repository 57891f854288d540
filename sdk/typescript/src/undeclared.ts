/** Lets a job wait if its worker has the code of an action before the cluster has its declaration. */

import { DEPLOYMENT_WAIT_SECONDS } from "./limits.js";

/** The actions of the application whose jobs this process runs. */
export const ownActions = new Set<string>();

export async function onceDeployed<T>(action: string, submit: () => Promise<T>): Promise<T> {
  for (let seconds = 0; seconds < DEPLOYMENT_WAIT_SECONDS && ownActions.has(action); seconds++) {
    try {
      return await submit();
    } catch (error) {
      const { code, isRepetition } = Object(error);
      if (isRepetition || !["NOT_AUTHORIZED", "NO_SUCH_ACTION"].includes(code)) throw error;
      if (seconds === 0) console.error(`stint: waiting for \`deploy\` to declare ${action}: ${error}`);
    }
    await new Promise((done) => setTimeout(done, 1000));
  }
  return submit();
}
