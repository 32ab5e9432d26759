import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/unit/unit.ts";

const warningsFor = (repository) =>
  [
    `[X-Flotilla]\nData=/srv/a\nDataBackup=${repository}`,
    `Environment=A=1 "RESTIC_REPOSITORY=${repository}"`,
  ].flatMap((lines) => parseUnit("a.service", `[Service]\nExecStart=/bin/true\n${lines}\n`).warnings);

test("a password in a repository's URL draws a warning that does not repeat it", () => {
  const warnings = warningsFor("rest:https://me:hunter2@192.0.2.1/a");
  assert.is(warnings.length, 2);
  for (const { message } of warnings) {
    assert.match(message, /every user.*secret file/);
    assert.not.match(message, "hunter2");
  }
});

test("a user name or a port is no password", () => {
  for (const repository of ["sftp://me@192.0.2.1:22/a", "sftp:me@nas:a", "rest:https://192.0.2.1:8000/a@b"])
    assert.equal(warningsFor(repository), [], repository);
});

test.run();
