import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { publicKeyOf } from "../../../../src/daemon/keys.ts";
import { shellScript, withDurableWrites } from "../../../../src/util/shell-script.ts";
import { database, saver } from "./database.ts";

test("only the standby accepts the key, until the service moves, the standby changes or the units go", async () => {
  const { authorized, machines, move, pass, requests, outcome, key, destroy } = await database({
    environment: "BACKUP_COPY= BACKUP_STOPPED=no",
    helperOptions: "ReplicationKey=yes",
  });

  const fileOn = (id: string) => machines[id]?.files.get(`/run/flotilla-files/${saver}/replication.key`);
  const keyOn = (id: string) => publicKeyOf({ kind: "key", privateKey: fileOn(id) ?? "" }) ?? "";
  const accepting = (key: string) => Object.keys(authorized).filter((id) => authorized[id]?.includes(key));
  const [first, inAdvance] = [keyOn("m1"), authorized["m2"]];
  assert.equal(accepting(first), ["m2"]);

  await move("m3");
  await pass(10_000);

  const second = keyOn("m3");
  assert.ok(inAdvance?.includes(second));
  assert.equal([accepting(first), accepting(second), fileOn("m1")], [[], ["m2"], undefined]);

  await outcome(requests.setDrained("m2", true, key()));
  assert.equal(accepting(second), ["m1"]);

  await destroy();
  assert.equal(Object.values(authorized).flat(), []);
});

test("other lines of authorized_keys are kept, even without a final newline", () => {
  const home = mkdtempSync(`${tmpdir()}/replication-`);
  const file = `${home}/.ssh/authorized_keys`;

  const authorize = (...lines: string[]) => {
    const input = withDurableWrites(shellScript("features/datasets/scripts/authorize-replication.sh"));
    execFileSync("sh", ["-s", ...lines], { input, env: { PATH: process.env["PATH"], HOME: home } });
    return readFileSync(file, "utf8");
  };

  try {
    mkdirSync(`${home}/.ssh`);
    writeFileSync(file, "# comment\nown key");
    authorize("old flotilla-replication");
    assert.is(authorize("new flotilla-replication"), "# comment\nown key\nnew flotilla-replication\n");
    assert.is(authorize(), "# comment\nown key\n");
  } finally {
    rmSync(home, { recursive: true });
  }
});

test.run();
