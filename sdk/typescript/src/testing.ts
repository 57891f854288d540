/** Helpers for testing code that submits jobs: eager mode, and a temporary cluster. */

export { Eager, type EagerJob, eager } from "./eager.js";
export { startCluster, TestCluster } from "./test-cluster.js";
