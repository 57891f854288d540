/**
 * Writes and reads the few fields that every job needs, without building its messages.
 *
 * A message object costs time for each field of its type, and a job has about 70. Protobuf merges messages that follow
 * each other, so the options of a submission are encoded as usual, and once for a whole batch.
 */

import { type DescField, fromBinary } from "@bufbuild/protobuf";
import { BinaryReader, BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { isEncoded, parameterEntries, parameterText } from "./encoding.js";
import * as v0 from "./gen/index.js";
import type { JobParameters } from "./requests.js";

const { LengthDelimited, Varint } = WireType;
const SUBMISSION = v0.SubmitJobRequestSchema.field;
const BATCH = v0.SubmitJobsRequestSchema.field;
const JOB = v0.JobSchema.field;
const WAITED = v0.WaitedJobSchema.field;
const CHANGES = v0.StreamWaitsRequestSchema.field;
const NEW_WAIT = v0.NewWaitSchema.field;
const NOTHING = new Uint8Array();

/** The parts of a `SubmitJobRequest`. */
export interface Submission {
  action: string;
  parameters: JobParameters | undefined;
  /** The encoded other fields. */
  options: Uint8Array;
}

/** Encodes a `SubmitJobRequest`. */
export function writeSubmission(submission: Submission, key: string): Uint8Array {
  return writeText(writeJob(new BinaryWriter(), submission), SUBMISSION.idempotencyKey, key).finish();
}

/** Encodes a `SubmitJobsRequest`, of submissions that may be encoded already. */
export function writeBatch(jobs: readonly (Submission | Uint8Array)[], key = ""): Uint8Array {
  const writer = new BinaryWriter();
  for (const job of jobs) {
    writer.tag(BATCH.jobs.number, LengthDelimited);
    if ("action" in job) writeJob(writer.fork(), job).join();
    else writer.bytes(job);
  }
  return writeText(writer, BATCH.idempotencyKey, key).finish();
}

/** An encoded `Job`, with the fields that its result needs. */
export class JobRecord {
  status = "";
  isFinished = false;
  result: Uint8Array = NOTHING;
  resultEncoding = "";
  hasReference = false;

  constructor(private readonly bytes: Uint8Array) {
    for (const reader = new BinaryReader(bytes); reader.pos < reader.len;) {
      const [number, type] = reader.tag();
      if (number === JOB.status.number) this.status = reader.string();
      else if (number === JOB.result.number) this.result = reader.bytes();
      else if (number === JOB.resultEncoding.number) this.resultEncoding = reader.string();
      else reader.skip(type);
      this.isFinished ||= number === JOB.finishedAt.number;
      this.hasReference ||= number === JOB.resultReference.number;
    }
  }

  decode(): v0.Job {
    return fromBinary(v0.JobSchema, this.bytes);
  }
}

/** A `WaitedJob` with its id, or an `EndedWait` with its number. */
export interface Waited<Key> {
  key: Key;
  record: JobRecord | undefined;
}

/** Encodes a `StreamWaitsRequest` that adds those of the numbers that are open, and removes the others. */
export function writeWaitChanges(numbers: number[], open: ReadonlyMap<number, { id: string }>): Uint8Array {
  const writer = new BinaryWriter();
  for (const number of numbers) {
    const wait = open.get(number);
    if (wait) {
      writer.tag(CHANGES.add.number, LengthDelimited).fork().tag(NEW_WAIT.number.number, Varint).uint64(number);
      writeText(writer, NEW_WAIT.id, wait.id).join();
    } else {
      writer.tag(CHANGES.remove.number, Varint).uint64(number);
    }
  }
  return writer.finish();
}

/** Reads a `WaitJobsResponse`. */
export function readWaited(message: Uint8Array): Waited<string>[] {
  return readOutcomes(message, "", (reader) => reader.string());
}

/** Reads a `StreamWaitsResponse`, which has the same field numbers. */
export function readEndedWaits(message: Uint8Array): Waited<number>[] {
  return readOutcomes(message, 0, (reader) => Number(reader.uint64()));
}

function readOutcomes<Key>(message: Uint8Array, key: Key, readKey: (reader: BinaryReader) => Key): Waited<Key>[] {
  const all: Waited<Key>[] = [];
  for (const reader = new BinaryReader(message); reader.pos < reader.len;) {
    const [number, type] = reader.tag();
    if (number !== v0.WaitJobsResponseSchema.field.jobs.number) {
      reader.skip(type);
      continue;
    }
    const waited: Waited<Key> = { key, record: undefined };
    for (const end = reader.uint32() + reader.pos; reader.pos < end;) {
      const [number, type] = reader.tag();
      if (number === WAITED.id.number) waited.key = readKey(reader);
      else if (number === WAITED.job.number) waited.record = new JobRecord(reader.bytes());
      else reader.skip(type);
    }
    all.push(waited);
  }
  return all;
}

function writeJob(writer: BinaryWriter, { action, parameters, options }: Submission): BinaryWriter {
  const given = parameterEntries(parameters);
  writeText(writer.raw(options), SUBMISSION.action, action);
  if (!parameters) return writer;
  writer.tag(SUBMISSION.parameters.number, LengthDelimited).fork();
  for (const [name, value] of given) writeEntry(writer, name, parameterText(name, value));
  writer.join();
  if (!given.some(([, value]) => isEncoded(value))) return writer;
  writer.tag(SUBMISSION.encodings.number, LengthDelimited).fork();
  for (const [name, value] of given) if (isEncoded(value)) writeEntry(writer, name, value.encoding);
  return writer.join();
}

/** Writes one entry of a `StringMap`. */
function writeEntry(writer: BinaryWriter, name: string, value: string): void {
  writer.tag(v0.StringMapSchema.field.entries.number, LengthDelimited).fork();
  writer.tag(1, LengthDelimited).string(name).tag(2, LengthDelimited).string(value).join();
}

function writeText(writer: BinaryWriter, field: DescField, text: string): BinaryWriter {
  if (typeof text !== "string") throw new TypeError(`${field.localName} must be a string, not ${typeof text}`);
  return text ? writer.tag(field.number, LengthDelimited).string(text) : writer;
}
