/** The replacements that `@stint/client/testing` installs. They are global, because a program can load both builds. */

import type { Client } from "./client.js";

interface TestState {
  /** The clients of the active eager modes, innermost last. */
  eager: Client[];
  /** The replicas of the running test cluster. */
  address?: string;
}

const STATE = Symbol.for("stint.testing");
const holder = globalThis as { [STATE]?: TestState };
holder[STATE] ??= { eager: [] };

export const testing: TestState = holder[STATE];

/** Returns the client that a definition uses in place of the given one. */
export function backendOf(client: Client): Client {
  return testing.eager.at(-1) ?? client;
}
