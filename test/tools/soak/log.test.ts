import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkout } from "../rig/release.ts";

/** Runs Node with a temporary directory of its own. Returns the output, and the soak's files that are left there. */
function run(...args: string[]) {
  const directory = mkdtempSync(`${tmpdir()}/flotilla-log-test-`);
  try {
    const options = { cwd: checkout, encoding: "utf8", env: { ...process.env, TMPDIR: directory } } as const;
    const { status, stdout } = spawnSync(process.execPath, [...args], options);

    const left = readdirSync(directory)
      .filter((name) => name.startsWith("flotilla-soak-"))
      .map((name) => ({ path: `${directory}/${name}`, text: readFileSync(`${directory}/${name}`, "utf8") }));
    return { status, stdout, last: stdout.trimEnd().split("\n").at(-1), left };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

const endWith = (ending: string) =>
  run(
    "--input-type=module",
    "--eval",
    `import { openLog } from "${new URL("log.ts", import.meta.url)}";
    const log = openLog(7, "just soak --seed 7", () => "counts");
    log.record("a command");
    log.print("a step");
    setTimeout(() => {}, 60_000);
    ${ending}`,
  );

test("a clean run leaves nothing", () => {
  const { status, last, left } = endWith("process.exit(0)");
  assert.equal([status, last, left], [0, "counts", []]);
});

for (const [name, ending, expected] of [
  ["a violation", "process.exit(1)", "counts"],
  ["an exception", "setImmediate(() => { throw new Error('broken'); })", "soak: aborted: broken"],
  ["a rejection", "Promise.reject(new Error('broken'))", "soak: aborted: broken"],
  ["SIGINT", "process.kill(process.pid, 'SIGINT')", "soak: aborted: SIGINT"],
  ["SIGTERM", "process.kill(process.pid, 'SIGTERM')", "soak: aborted: SIGTERM"],
  ["SIGKILL", "process.kill(process.pid, 'SIGKILL')", "a step"],
]) {
  test(`${name} keeps the seed and the whole log, and the output names the file`, () => {
    const { status, stdout, last, left } = endWith(ending);
    assert.is.not(status, 0);
    assert.equal([last, left.length], [expected, 1]);
    assert.match(stdout, left[0].path);
    assert.not.match(stdout, "a command");
    assert.match(left[0].text, /seed 7; repeat the run: just soak --seed 7\n.*a command\n.*a step\n/s);
    assert.ok(left[0].text.endsWith(`${expected}\n`));
  });
}

test("an aborted soak records the seed that it drew, its options and the error", () => {
  const flags = ["--setup", "redis-bind", "--package", "/nonexistent.tgz"];
  const { status, stdout, left } = run("test/tools/soak/main.ts", ...flags);
  assert.equal([status, left.length], [1, 1]);
  assert.match(stdout, `the log is kept in ${left[0].path}`);
  assert.match(
    left[0].text,
    new RegExp(`just soak --seed \\d+ --steps 45 ${flags.join(" ")}\n.*aborted: .*npm`, "s"),
  );
});

test.run();
