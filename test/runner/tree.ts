import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";

/** The hash of the tree that a commit of all files would have. Undefined outside a git checkout, or without git. */
export function workingTree(): string | undefined {
  if (!existsSync(".git")) return undefined;

  const paths = spawnSync("git", ["rev-parse", "--git-path", "index", "--git-path", "objects"], {
    encoding: "utf8",
  });
  if (paths.status !== 0) return undefined;

  const [index = "", objects] = paths.stdout.split("\n");

  // The repository may belong to another user, so new objects go elsewhere.
  const scratch = mkdtempSync(`${tmpdir()}/flotilla-tree-`);
  const env = {
    ...process.env,
    GIT_INDEX_FILE: `${scratch}/index`,
    GIT_OBJECT_DIRECTORY: scratch,
    GIT_ALTERNATE_OBJECT_DIRECTORIES: objects,
  };

  try {
    if (existsSync(index)) cpSync(index, env.GIT_INDEX_FILE, { preserveTimestamps: true });
    execFileSync("git", ["add", "--all"], { env, stdio: "pipe" });
    return execFileSync("git", ["write-tree"], { env, encoding: "utf8" }).trim();
  } catch (error) {
    console.error(`Warning: cannot identify the tree: ${(error as Error).message}`);
    return undefined;
  } finally {
    rmSync(scratch, { recursive: true });
  }
}
