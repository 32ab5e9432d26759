// Bootstrap installs on the members the same bundle that it was started from. This file finds that bundle, and computes
// the hash that names it on the machines.

import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { create } from "tar";
import { FlotillaError } from "../util/error.ts";

/** The bundled Flotilla that members run, which is the version of this program. */
export interface Release {
  /** `VERSION-HASH`: other contents always have another name. */
  readonly name: string;
  /** All of its files, as one tar stream. */
  pack(): Promise<Buffer>;
}

/** The compiled systemd-journald package, where it is installed. */
const journald = ["package.json", "index.js", "log.js", "LICENSE", "build/Release/journal_send.node"].map(
  (file) => `node_modules/systemd-journald/${file}`,
);

const parts = [
  "package.json",
  "bin",
  "dist",
  "templates",
  "units",
  "docs",
  "LICENSE",
  "NOTICE",
  "README.md",
  ...journald,
];

const needed = ["package.json", "bin/flotillad", "dist/flotillad.js", "dist/flotillactl.js"];
const hashDigits = 12;

/** The bundle that this program was started from. Throws "release-missing". */
export function findRelease(): Release {
  const root = findRoot();
  const missing = needed.filter((file) => !existsSync(join(root, file)));
  if (missing.length > 0) {
    throw new FlotillaError(
      "release-missing",
      `cannot install Flotilla: the build is missing ${missing.join(", ")}`,
      {
        at: root,
        hint: "run `npx just build`",
      },
    );
  }

  const { version }: { version: string } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  const present = parts.filter((part) => existsSync(join(root, part)));
  return {
    name: `${version}-${hashOf(root, present)}`,
    pack: () => buffer(create({ cwd: root, strict: true, portable: true }, present)),
  };
}

function findRoot(): string {
  const start = dirname(fileURLToPath(import.meta.url));
  for (let directory = start; directory !== dirname(directory); directory = dirname(directory)) {
    if (existsSync(join(directory, "package.json")) && existsSync(join(directory, "bin/flotillad"))) {
      return directory;
    }
  }

  throw new FlotillaError("release-missing", "cannot find Flotilla's installation directory", {
    at: start,
  });
}

/** damage.sh computes the same hash of an installed release, which thus shows any damage by differing from its name. */
function hashOf(root: string, parts: readonly string[]): string {
  const sha256 = (content: Buffer | string): string => createHash("sha256").update(content).digest("hex");

  const below = (part: string) =>
    readdirSync(join(root, part), { recursive: true, encoding: "utf8" }).map((file) => `${part}/${file}`);

  const isFile = (path: string) => statSync(join(root, path)).isFile();
  const lines = parts
    .flatMap((part) => (isFile(part) ? [part] : below(part)))
    .filter(isFile)
    // sha256sum escapes backslashes, so both sides leave them out.
    .map((file) => `${sha256(readFileSync(join(root, file)))}  ./${file.replaceAll("\\", "")}\n`);

  return sha256(lines.sort().join("")).slice(0, hashDigits);
}
