// A release is built with the libraries of its own lock file, because later versions of them have other interfaces.

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { fileURLToPath } from "node:url";

const cache = fileURLToPath(new URL("../../node_modules/.cache/released", import.meta.url));

/** Several tests may need the same libraries at once, so this runs under a lock. */
const INSTALL = `[ ! -e installed ] || exit 0
cp "$1/package.json" "$1/package-lock.json" .
npm ci --ignore-scripts --prefer-offline --include=dev --no-audit --no-fund --no-update-notifier
touch installed`;

/** Links the `node_modules` of a release's source to its libraries, which are downloaded once. */
export function linkLibraries(release: string): void {
  const lock = readFileSync(`${release}/package-lock.json`);
  const directory = `${cache}/${createHash("sha256").update(lock).digest("hex").slice(0, 12)}`;
  mkdirSync(directory, { recursive: true });

  execFileSync("flock", [".", "sh", "-ec", INSTALL, "install", release], { cwd: directory });
  symlinkSync(`${directory}/node_modules`, `${release}/node_modules`);
}
