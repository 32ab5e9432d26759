import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { systemClock } from "../../../src/util/clock.ts";
import { linkLibraries } from "../../released/libraries.ts";
import type { Rig } from "./rig.ts";
import { start } from "./run-client.ts";

export const checkout = fileURLToPath(new URL("../../..", import.meta.url));

export const currentVersion: string = JSON.parse(
  readFileSync(new URL("../../../package.json", import.meta.url), "utf8"),
).version;

/** Builds a commit of this repository in a new directory. Returns the directory. */
export function buildCommit(commit: string, directory: string): string {
  const input = execFileSync("git", ["archive", commit], { cwd: checkout, maxBuffer: 2 ** 27 });
  mkdirSync(directory);
  execFileSync("tar", ["-x", "-C", directory], { input });
  linkLibraries(directory);
  execFileSync(process.execPath, ["src/build/bundle.mjs"], { cwd: directory });

  return directory;
}

/** Changes a file of the bundled program. */
export type Edit = (text: string, file: string) => string;

/** Copies this Flotilla to `directory` as another release of it, with its program edited; gives the path of its flotillactl. */
export function makeRelease(directory: string, edit: Edit, from = checkout): string {
  for (const part of ["package.json", "bin", "dist", "templates", "units"]) {
    cpSync(`${from}/${part}`, `${directory}/${part}`, { recursive: true });
  }

  let edits = 0;
  for (const file of readdirSync(`${directory}/dist`, { recursive: true, encoding: "utf8" })) {
    if (!file.endsWith(".js")) continue;

    const before = readFileSync(`${directory}/dist/${file}`, "utf8");
    const after = edit(before, file);
    if (after !== before) edits++;
    writeFileSync(`${directory}/dist/${file}`, after);
  }

  if (edits === 0) throw new Error(`the bundle has no such text any more: ${directory}`);
  return `${directory}/bin/flotillactl`;
}

export const ofVersion = (version: string): Edit => {
  return (text) => text.replace(/var version = true \? "[^"]+"/, `var version = true ? "${version}"`);
};

/** Replaces all members by those of a release that has never been there. */
export async function upgradeMembers({ directory }: Rig, limitMs?: number): Promise<void> {
  const release = `${directory}/release`;
  const program = makeRelease(release, ofVersion(`99.0.${Math.round(systemClock.now())}`));
  const { exitCode, stderr } = await start(
    program,
    ["bootstrap", `${directory}/operator/cluster.toml`, "--yes"],
    {},
    limitMs,
  );

  rmSync(release, { recursive: true });
  if (exitCode !== 0) throw new Error(`bootstrap: ${stderr}`);
}
