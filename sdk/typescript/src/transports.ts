/** Flushes pino's transports. They write from worker threads, which stop with the process at the end of a job. */

import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { TRANSPORT_FLUSH_MS, TRANSPORT_WRITE_MS } from "./limits.js";

/** A worker thread. The package thread-stream, which pino uses, attaches its stream to it. */
interface TransportThread {
  threadId: number;
  stream?: { deref?(): { writable?: boolean; flush?(done: () => void): void } | undefined };
}

const threads = new Set<TransportThread>();

// Node.js emits this event a tick later, so it includes the loggers of modules that are imported before this one.
if (process.env.STINT_RESULT) {
  process.on("worker", (thread) => {
    if (!("stream" in thread)) return;
    threads.add(thread as TransportThread);
    thread.once("exit", () => threads.delete(thread as TransportThread));
  });
}

/** Waits until the transports have written their lines. */
export async function flushTransports(): Promise<void> {
  if (threads.size === 0) return;
  await Promise.all(Array.from(threads, flush));
  // A transport confirms a flush while its last write is still in the thread pool. One scan can miss work that is
  // passing from one thread to another.
  const end = performance.now() + TRANSPORT_WRITE_MS;
  for (let idleScans = 0; idleScans < 2 && performance.now() < end;) {
    await sleep(1);
    idleScans = hasBusyThread() ? 0 : idleScans + 1;
  }
}

async function flush(thread: TransportThread): Promise<void> {
  const stream = thread.stream?.deref?.();
  if (!stream?.writable || !stream.flush) return;
  let timer: NodeJS.Timeout | undefined;
  const isFlushed = await new Promise((done) => {
    timer = setTimeout(done, TRANSPORT_FLUSH_MS, false);
    stream.flush?.(() => done(true));
  });
  clearTimeout(timer);
  if (!isFlushed) console.error(`stint: a pino transport did not flush in ${TRANSPORT_FLUSH_MS} ms; lines may be lost`);
}

/** Detects a thread other than the main one that is runnable or waits for a disk. */
function hasBusyThread(): boolean {
  try {
    const others = readdirSync("/proc/self/task").filter((id) => Number(id) !== process.pid);
    return others.some((id) => /\) [RD] /.test(readFileSync(`/proc/self/task/${id}/stat`, "latin1")));
  } catch {
    return false; // A thread has just ended, or /proc is not mounted.
  }
}
