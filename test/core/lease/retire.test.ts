// Runs retire.sh on a temporary directory. The test plays the guards, and a stand-in replaces systemctl.

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../src/util/shell-script.ts";
import { missing, skipFileIf } from "../../needs.ts";

skipFileIf(missing("bash", "flock", "/proc/uptime"));

const directory = mkdtempSync(join(tmpdir(), "flotilla-retire-"));
test.after(() => rmSync(directory, { recursive: true }));

const ENDLESS = "1 9999999999\n";
const run = join(directory, "run");
const classes = [run, join(run, "delay-20s"), join(run, "delay-9999999999s")];
const read = (...path: string[]): string => readFileSync(join(...path), "utf8");

/** Retires cluster `old` on a machine that obeys `owner`. Returns the classes whose lease has not ended by then. */
async function retire(owner: string): Promise<string[]> {
  for (const path of classes) {
    mkdirSync(path, { recursive: true });
    writeFileSync(join(path, "deadline"), ENDLESS);
    writeFileSync(join(path, "held"), "1");
  }

  writeFileSync(join(run, "epoch"), `${owner} 3 1\n`);
  writeFileSync(join(directory, "systemctl"), "#!/bin/sh\n", { mode: 0o755 });

  const guards = setInterval(() => {
    for (const path of classes.filter((one) => read(one, "deadline") !== ENDLESS)) {
      writeFileSync(join(path, "held"), "");
    }
  }, 20);

  const script = shellScript("core/lease/retire.sh", {
    RUN_DIRECTORY: run,
    GIVEN_UP_DIRECTORY: join(directory, "given-up"),
  });

  const env = { PATH: `${directory}:${process.env["PATH"]}` };
  await promisify(execFile)("bash", ["-c", script, "retire", "old", "new"], { env }).finally(() =>
    clearInterval(guards),
  );
  return classes.filter((path) => read(path, "held") !== "");
}

test("a retirement ends the lease of every delay class", async () => {
  assert.equal(await retire("old"), []);
  assert.is(read(run, "epoch"), "new 0 0\n");
  assert.is(read(directory, "given-up", "old"), "new\n");
});

test("it leaves the units of a cluster that has adopted the machine", async () => {
  assert.equal(await retire("other"), classes);
  assert.is(read(run, "epoch"), "other 3 1\n");
});

test.run();
