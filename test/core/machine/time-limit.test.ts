import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { killedAfter } from "../../../src/core/machine/script.ts";

function run(seconds, script) {
  const [program, ...words] = killedAfter(seconds);
  return spawnSync(program, [...words, "sh", "-c", script], { input: "given", encoding: "utf8" });
}

test("a command keeps its input, output and exit status", () => {
  const { status, stdout, stderr } = run(60, "cat; exit 3");
  assert.equal([status, stdout, stderr], [3, "given", ""]);
});

test("after the time, the command's children are killed too", () => {
  // The result comes only when every process has closed the output.
  const { signal, stdout } = run(1, 'trap "" TERM; (sleep 30; echo survived) & wait');
  assert.equal([signal, stdout], ["SIGKILL", ""]);
});

test("a command can receive SIGINT and SIGQUIT", () => {
  const { stdout } = run(60, 'trap "echo int" INT; trap "echo quit" QUIT; kill -INT $$; kill -QUIT $$');
  assert.is(stdout, "int\nquit\n");
});

test.run();
