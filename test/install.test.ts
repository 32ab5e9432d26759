import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, testUnless } from "./needs.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-install-`);
test.after(() => rmSync(directory, { recursive: true }));

/** The variables of a surrounding `npm test` would change how npm behaves. Servers often set NODE_ENV, which does so too. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("npm_")));

const run = (cwd: string, program: string, ...args: string[]): string =>
  execFileSync(program, args, {
    cwd,
    env: { ...env, NODE_ENV: "production" },
    encoding: "utf8",
    stdio: "pipe",
  });

/** A repository of the working tree, with its uncommitted changes. */
function commitWorkingTree(): string {
  const repository = `${directory}/flotilla.git`;
  run(directory, "git", "init", "--bare", repository);

  const git = (...args: string[]) => run(".", "git", `--git-dir=${repository}`, "--work-tree=.", ...args);
  git("add", "--all");
  git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "--no-gpg-sign", "-m", "Test");
  return repository;
}

testUnless(missing("git", "npm"))("npm install -g git+URL installs a working client", () => {
  const prefix = `${directory}/prefix`;
  const url = `git+file://${commitWorkingTree()}`;
  run(directory, "npm", "install", "-g", "--prefer-offline", `--prefix=${prefix}`, url);

  const flotillactl = (...args: string[]) => run(directory, `${prefix}/bin/flotillactl`, ...args);
  assert.match(flotillactl("--version"), JSON.parse(readFileSync("package.json", "utf8")).version);
  assert.match(flotillactl("render", "redis@.service"), /^ExecStart=.*redis-server/m);
  assert.match(run(directory, `${prefix}/bin/flotillad`, "--help"), "Usage: flotillad");
});

test.run();
