import { execFile, execFileSync } from "node:child_process";
import {
  appendFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../needs.ts";
import { programArguments } from "./compiled.ts";

skipFileIf(missing("git"));

let project = "";
const read = (file) => readFileSync(`${project}/${file}`, "utf8");
const write = (file, text) => writeFileSync(`${project}/${file}`, text);
const git = (...args) => execFileSync("git", args, { cwd: project, encoding: "utf8", stdio: "pipe" }).trim();

const records = () =>
  read(".test-results/results.jsonl")
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));

/** A test file that passes, unless the file `NAME.do` has code that does otherwise. */
const testFile = (name) => `const fs = require("node:fs");
fs.appendFileSync("ran", "${name}");
if (fs.existsSync("${name}.do")) eval(fs.readFileSync("${name}.do", "utf8"));
console.log("  Total: 1\\n  Passed: 1");`;

test.before.each(() => {
  project = mkdtempSync(`${tmpdir()}/flotilla runner-`);
  for (const folder of ["docs/examples", "src", "templates", "test"]) {
    mkdirSync(`${project}/${folder}`, { recursive: true });
  }

  symlinkSync(resolve("node_modules"), `${project}/node_modules`);
  write(".gitignore", "node_modules\n.test-results\nran\n*.do\n");
  for (const name of "ab") write(`test/${name}.test.ts`, testFile(name));
  git("init");
});

test.after.each(() => rmSync(project, { recursive: true }));

/** `ran` has the names of the test files that were started. */
function run(args = [], env = {}) {
  write("ran", "");
  const words = [...programArguments("test/run.ts"), "test/", ...args];
  return new Promise((done) =>
    execFile(
      process.execPath,
      words,
      { cwd: project, env: { PATH: process.env["PATH"], ...env } },
      (error, stdout, stderr) =>
        done({
          status: error ? error.code : 0,
          output: stdout + stderr,
          ran: [...read("ran")].sort().join(""),
        }),
    ),
  );
}

async function expectRun(args, ran, status = 0, env = {}) {
  const result = await run(args, env);
  assert.equal([result.ran, result.status], [ran, status], result.output);
  return result.output;
}

test("a failure is recorded with its output, and only that job is repeated", async () => {
  write("b.do", 'throw new Error("broken")');
  await expectRun([], "ab", 1);
  assert.is(git("ls-files"), "");
  assert.match(git("count-objects"), /^0 objects/);

  git("add", "--all");
  const { tree, seconds, log } = records().find(({ failed }) => failed > 0);
  assert.is(tree, git("write-tree"));
  assert.ok(seconds > 0);
  assert.match(read(log), "Error: broken");

  write("b.do", "");
  assert.match(await expectRun(["--resume"], "b"), /^2 passed, 0 failed$/m);

  appendFileSync(`${project}/.test-results/results.jsonl`, '{"at":');
  assert.match(await expectRun(["--resume"], ""), "damaged line 4");
  assert.match(
    await expectRun(["--list"], ""),
    "2 passed on this tree, 0 on another; 1 failed at the first try",
  );
});

test("a pass counts neither for other files or seeds, nor after a later skip", async () => {
  const resume = ["--resume", "--job", "a.test"];
  await expectRun(resume, "a");

  write("src/new.ts", "");
  await expectRun([...resume, "--any-tree"], "");
  await expectRun(resume, "a");
  await expectRun(resume, "a", 0, { FLOTILLA_SEED: "2" });

  write("a.do", 'console.log("SKIP no program"); process.exit()');
  await expectRun(["--job", "a.test"], "a", 1);
  await expectRun(resume, "a", 1);
});

test("a job belongs to no tree if files change while it runs", async () => {
  write("a.do", 'fs.writeFileSync("src/new.ts", "")');
  await expectRun(["--job", "a.test"], "a");
  assert.is(records()[0].tree, undefined);
});

test("shards keep their jobs when they are resumed, and Ctrl-C prints the summary", async () => {
  await expectRun(["--shard", "1/2"], "a");
  write("b.do", 'process.kill(process.ppid, "SIGINT"); setTimeout(() => {}, 60_000)');

  assert.match(
    await expectRun(["--resume"], "b", 130),
    /1 of 2 jobs, after an interrupt.*\n1 passed, 0 failed/s,
  );

  write("b.do", "");
  await expectRun(["--shard", "2/2", "--resume"], "b");
});

test("a wrong selection runs nothing", async () => {
  assert.match(await expectRun(["--job", "a.test", "--job", "typo"], "", 2), 'matches "typo"');
  assert.match(await expectRun(["--shard", "3/2"], "", 2), "--shard must be");

  rmSync(`${project}/.git`, { recursive: true });
  assert.match(await expectRun(["--resume"], "", 2), "add --any-tree");
});

test.run();
