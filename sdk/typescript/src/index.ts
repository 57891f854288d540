/** A client for stint, with failover and safe retries. Start at `Client`. `@stint/client/job` runs jobs. */

export type { CallOptions } from "./calls.js";
export { Client, type JobFilter, type LogOptions, type WaitOptions } from "./client.js";
export { NoRetry, RetryAfter, Snooze } from "./control.js";
export * from "./definition.js";
export * from "./errors.js";
export type { Cron, Job, LogLine, Progress, SubmittedJob, WaitedJob } from "./gen/index.js";
export type { Duration } from "./options.js";
export type { JobParameters, RetryOptions, ScheduleOptions, SubmitOptions } from "./requests.js";
export { Result } from "./result.js";
export type { ClientOptions } from "./settings.js";
