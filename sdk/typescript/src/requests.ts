/** The options of the calls that create or change jobs, and their conversion to the API's fields. */

import type { DescMessage, Message } from "@bufbuild/protobuf";
import { type Timestamp, timestampFromDate } from "@bufbuild/protobuf/wkt";
import type { CallOptions } from "./calls.js";
import { isEncoded, parameterEntries, parameterText } from "./encoding.js";
import type * as v0 from "./gen/index.js";
import { type Duration, delayText } from "./options.js";

/** The fields of a request as options, with dates instead of timestamps. */
export type Fields<M, Without = never> = {
  [K in Exclude<keyof M, keyof Message | Without>]?: NonNullable<M[K]> extends Timestamp ? Date : M[K];
};

/** The fields that the client fills from its arguments. */
export const ARGUMENTS = ["action", "id", "parameters", "encodings", "capacityMap"] as const;
type Argument = (typeof ARGUMENTS)[number];

/** The parameters of a job. A string is passed unchanged, `undefined` not at all, and anything else as JSON. */
export type JobParameters = Readonly<Record<string, unknown>>;

/** The options of a job. Omitted ones use the action's defaults. Durations are strings, such as `1h30m`. */
export interface SubmitOptions
  extends CallOptions,
    Fields<v0.SubmitJobRequest, Argument | "delay" | "delayMax" | "uniqueUntil" | "wait" | "followRetries"> {
  /** The time until the job is due, by the cluster's clock. */
  delay?: Duration;
  /** With `uniqueReplace`, the longest time from the first submission until the job is due. */
  delayMax?: Duration;
  /** How long the job holds its `uniqueKey`. Defaults to `finished`. */
  uniqueUntil?: "finished" | "started";
  /** The worker capacity that the job requires. */
  capacity?: Record<string, number>;
}

/** The options of a schedule and of its jobs. */
export interface ScheduleOptions extends CallOptions, Fields<v0.PutCronRequest, Argument | "noRetries"> {
  /** A cron expression, a shortcut such as `@daily`, or an interval such as `@every 1h`. */
  schedule: string;
  /** The worker capacity that each job requires. */
  capacity?: Record<string, number>;
}

export interface RetryOptions extends CallOptions, Fields<v0.RetryJobRequest, Argument | "delay"> {
  /** The parameters to add or replace. */
  parameters?: JobParameters;
  /** The time until the work is due, by the cluster's clock. */
  delay?: Duration;
}

/** Returns the options that a request's fields allow. */
export function optionNames(request: DescMessage, ...without: string[]): string[] {
  return [...request.fields.map(({ localName }) => localName).filter((name) => !without.includes(name)), "signal"];
}

type Converted = "capacity" | "delay" | "delayMax";

/** Returns the fields of a request that has these parameters and options. */
export function fieldsOf(
  parameters: JobParameters | undefined,
  { capacity, delay, delayMax, signal: _, ...options }: Pick<SubmitOptions, Converted | "signal">,
): object {
  const given = parameterEntries(parameters);
  const texts = given.map(([name, value]) => [name, parameterText(name, value)]);
  const encodings = given.flatMap(([name, value]) => (isEncoded(value) ? [[name, value.encoding]] : []));
  return {
    ...withTimestamps(options),
    ...(delay !== undefined && { delay: delayText(delay) }),
    ...(delayMax !== undefined && { delayMax: delayText(delayMax) }),
    ...(parameters && { parameters: { entries: Object.fromEntries(texts) } }),
    ...(encodings.length > 0 && { encodings: { entries: Object.fromEntries(encodings) } }),
    ...(capacity && { capacityMap: { entries: capacity } }),
  };
}

export function withTimestamps(options: object): object {
  const convert = (value: unknown) => (value instanceof Date ? timestampFromDate(value) : value);
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [name, convert(value)]));
}
