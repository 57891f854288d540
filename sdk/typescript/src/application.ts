/** Describes a program's code to its worker and to `deploy`. */

import { readdirSync, realpathSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ActionHandler, ActionKeys } from "./definition.js";
import { WATCHED_FILES_MAX } from "./limits.js";

/** Actions that share their processes, their defaults and one limit. */
export interface Application {
  name: string;
  jobs: readonly ActionHandler[];
  /** The keys of `[applications.NAME]`, such as `max_running` or `retries`. */
  defaults?: ActionKeys;
}

/** Tells the worker which jobs this code can run. Without a list, it takes all. */
export function describe(jobs: readonly ActionHandler[] | undefined): void {
  const actions: Record<string, null> = {};
  const has: Record<string, string[]> = {};
  for (const job of jobs ?? []) {
    const { oldest, newest } = versionsOf(job);
    for (const name of namesOf(job)) {
      actions[name] = null;
      has[name] = Array.from({ length: newest - oldest + 1 }, (_, index) => `version ${oldest + index}`);
    }
  }
  // The script's own path may lead through a symlink that a release switches.
  const files = [...process.argv.slice(1, 2), ...codeFiles()];
  writeFileSync(0, `${JSON.stringify({ actions: jobs && actions, has, files, large_values: true })}\n`);
}

/** Returns the range of payload versions that a handler reads. */
export function versionsOf({ version = 1, format }: ActionHandler): { oldest: number; newest: number } {
  return { oldest: format?.oldestVersion ?? version, newest: version };
}

/** Returns the handler's action, and its former name. */
export function namesOf({ action, keys }: ActionHandler): string[] {
  return keys?.renamed_from ? [action, String(keys.renamed_from)] : [action];
}

/** Returns the scripts and lock files at and below the main script's directory, without installed packages. */
export function codeFiles(): string[] {
  const files: string[] = [];
  const directories = [dirname(realpathSync(process.argv[1] ?? "."))];
  for (const [visited, directory] of directories.entries()) {
    if (visited + files.length >= WATCHED_FILES_MAX) break;
    try {
      for (const entry of readdirSync(directory, { withFileTypes: true })) {
        const path = join(directory, entry.name);
        if (entry.isDirectory() && !/^(\.|node_modules$)/.test(entry.name)) directories.push(path);
        else if (entry.isFile() && /\.[cm]?[jt]sx?$|-lock\.(json|yaml)$|^yarn\.lock$/.test(entry.name))
          files.push(path);
      }
    } catch {
      // The program cannot load code from a directory that it cannot read.
    }
  }
  return files;
}
