// Searches the files of a Compose project for things that would not work in the cluster: files that only their owner
// may read, and references to Docker's DNS server.

import { lstatSync, readdirSync, readFileSync, type Stats, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import type { Finding } from "../decisions/compose/findings.ts";
import { namesResolver, resolverAdvice } from "../decisions/compose/resolver.ts";
import { isStateDirectory } from "./cluster-keys.ts";

interface Found {
  readonly path: string;
  readonly stats: Stats;
  /** Other users cannot read it, or one of its directories. */
  readonly isPrivate: boolean;
}

export const ENTRIES_MAX = 200_000;

/** The regular files at or below `root`, the upper levels first. Links are not followed. */
function* filesBelow(root: string, isSkipped: (path: string) => boolean): Generator<Found> {
  const queue = [{ path: root, isInPrivate: false }];
  for (const { path, isInPrivate } of queue) {
    const stats = (path === root ? statSync : lstatSync)(path, { throwIfNoEntry: false });
    if (!stats) continue;

    const isPrivate = isInPrivate || (stats.mode & 0o004) === 0;
    if (stats.isFile()) yield { path, stats, isPrivate };
    if (!stats.isDirectory() || isStateDirectory(path) || queue.length > ENTRIES_MAX) continue;

    for (const name of readdirSync(path).sort()) {
      if (name !== ".git" && !isSkipped(join(path, name))) {
        queue.push({ path: join(path, name), isInPrivate: isPrivate });
      }
    }
  }
}

/** See `ProjectFiles.privateFiles`. */
export function findPrivateFiles(root: string, excluded: readonly string[]): string[] {
  const skipped = new Set(excluded.map((path) => resolve(path)));
  const paths: string[] = [];
  for (const { path, isPrivate } of filesBelow(root, (one) => skipped.has(resolve(one)))) {
    if (isPrivate) paths.push(relative(root, path));
  }

  return paths;
}

const searchLimits = { files: 10_000, bytes: 2 ** 20 };

/** Warns of the files in a mounted directory or a build context that name Docker's DNS server. */
export function findResolver(root: string, at: string): Finding[] {
  const messages: string[] = [];
  let count = 0;
  try {
    for (const { path, stats } of filesBelow(root, (one) => /(^|\/)node_modules$|\.md$/.test(one))) {
      if (++count > searchLimits.files) break;

      if (stats.size <= searchLimits.bytes && namesResolver(readFileSync(path, "latin1"))) {
        messages.push(`${path} ${resolverAdvice}`);
      }
    }
  } catch (error) {
    // A build context may have unreadable files that the build ignores.
    messages.push(`cannot search all of ${root} for 127.0.0.11: ${(error as Error).message}`);
  }

  return messages.map((message) => ({ kind: "warning", at, message }));
}
