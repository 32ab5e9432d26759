import { spawnSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { explainBackup } from "../../../../src/features/datasets/scripts/backup-errors.ts";
import { programText } from "../../../../src/features/datasets/scripts/program.ts";

const answers = {
  "The request signature we calculated does not match the signature you provided.": "backup-store-denied",
  "The Access Key Id you provided does not exist in our records.": "backup-store-denied",
  "The specified bucket does not exist": "backup-unreachable",
};

function call(restic, ...args) {
  const env = { PATH: process.env["PATH"], RESTIC_REPOSITORY: "s3:http://127.0.0.1/bucket" };
  const script = `restic() { ${restic}; }\n${programText("restore")}`;
  return spawnSync("sh", ["-ec", script, "sh", ...args], { env, encoding: "utf8" });
}

/** Imitates restic 0.18, until the timeout of a query ends it. */
const retrying = (answer) =>
  `yes 'Stat(<config/>) returned error, retrying after 1.4s: Stat: ${answer}' | head -n 3000 >&2 && return 124`;

for (const [answer, code] of Object.entries(answers)) {
  test(`restic 0.14: ${answer}`, () => {
    assert.is(explainBackup(`Fatal: unable to open config file: Stat: ${answer}`, "a.service").code, code);
  });

  test(`restic 0.18 does not get to retry: ${answer}`, () => {
    const { status, stderr } = call(retrying(answer), "query", "snapshots");
    assert.is(status, 1);
    assert.is(stderr.split("\n", 2).join("\n"), `Fatal: Stat: ${answer}\n`);
    assert.is(explainBackup(stderr, "a.service").code, code);
  });
}

test("an outage is retried until the timeout", () => {
  assert.match(call(retrying("connection refused"), "query", "snapshots").stderr, "backup-silent");
});

test("a missing bucket is created", () => {
  const restic = `if [ $1 = init ]; then echo created; else ${retrying("The specified bucket does not exist")}; fi`;
  const { status, stdout } = call(restic, "create_repository");
  assert.equal([status, stdout], [0, "created\n"]);
});

test.run();
