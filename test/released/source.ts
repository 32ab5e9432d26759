import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { skipFileIf } from "../needs.ts";
import { linkLibraries } from "./libraries.ts";
import type { Release } from "./release.ts";

export const root = fileURLToPath(new URL("../..", import.meta.url));

/** The text of a file in the source of a release. */
export function releasedFile({ commit }: Release, path: string): string {
  const { status, stdout } = spawnSync("git", ["show", `${commit}:${path}`], { cwd: root, encoding: "utf8" });
  skipFileIf(status === 0 ? undefined : `the git history lacks commit ${commit}`);
  return stdout;
}

/** Returns a temporary checkout of a release, with today's version of `program`. */
export function checkOut({ commit }: Release, program: string): string {
  const source = spawnSync("git", ["archive", commit], { cwd: root, maxBuffer: 2 ** 27 });
  skipFileIf(source.status === 0 ? undefined : `the git history lacks commit ${commit}`);

  const release = mkdtempSync(`${tmpdir()}/flotilla-release-`);
  process.once("exit", () => rmSync(release, { recursive: true }));
  execFileSync("tar", ["-x", "-C", release], { input: source.stdout });
  linkLibraries(release);
  copyFileSync(root + program, `${release}/${program}`);

  return release;
}
