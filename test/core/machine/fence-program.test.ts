import { existsSync, mkdirSync, mkdtempSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { FenceDevice } from "../../../src/core/lease/fence-device.ts";
import { runFenceProgram } from "../../../src/core/machine/fence-program.ts";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { describeError } from "../../../src/util/error.ts";

const directory = mkdtempSync(join(tmpdir(), "fence-program-"));

// As after su, PATH has a directory that only root can search.
const [closed, path] = [join(directory, "closed"), process.env.PATH];

test.before(() => {
  mkdirSync(closed, { mode: 0 });
  process.env.PATH = `${closed}:${path}`;
});

test.after(() => {
  process.env.PATH = path;
  rmdirSync(closed);
  rmSync(directory, { recursive: true });
});

const command = (line: string): FenceDevice => ({
  run: { kind: "command", line },
  settings: { plug: "m3" },
  secrets: { password: "hunter2" },
  delayMs: 0,
});

const never = new AbortController().signal;

const failure = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => "none",
    (error) => describeError(error),
  );

test("it gets its settings on stdin, and any exit status is an answer; what it repeats is blotted out", async () => {
  const result = await runFenceProgram(command('echo "$1:"; cat; exit 2'), "status", never);
  assert.equal(result, { exitCode: 2, output: "status: action=status plug=m3 password=***" });
});

test("a program that is missing, or is killed, has no exit status", async () => {
  const missing = { ...command(""), run: { kind: "agent", name: "fence_missing" } } as const;
  assert.match(await failure(runFenceProgram(missing, "off", never)), /"off" could not be started: .*ENOENT/);
  assert.match(
    await failure(runFenceProgram(command("kill -9 $$"), "off", never)),
    '"off" was killed by SIGKILL',
  );
});

test("one that takes too long is killed with everything that it started", async () => {
  const trace = join(directory, "trace");
  const slow = command(`echo hunter2; (sleep 0.6; touch ${trace}) & wait`);
  const message = await failure(runFenceProgram(slow, "off", never, { limitMs: 300 }));
  assert.match(message, '"off" timed out after 300 ms: ***');
  assert.not.match(message, "hunter2: ");

  const over = new AbortController();
  const given = failure(runFenceProgram(slow, "off", over.signal));
  await sleep(systemClock, 100);
  over.abort();
  assert.match(await given, '"off" was aborted');

  await sleep(systemClock, 900);
  assert.not.ok(existsSync(trace));
});

test("what it leaves behind with its output open does not delay the answer", async () => {
  // The child lives until after the answer, so waiting for it would never end.
  const hold = mkdtempSync(join(tmpdir(), "flotilla-hold-"));
  const leaving = command(`while [ -e ${hold} ]; do sleep 0.1; done & exit 0`);
  await runFenceProgram(leaving, "off", never).finally(() => rmSync(hold, { recursive: true }));
});

test.run();
