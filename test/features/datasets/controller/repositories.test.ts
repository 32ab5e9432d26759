import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../../../core/leader/leading.ts";

const saver = (unit: string, repository: string) =>
  `[Service]\nType=oneshot\nExecStart=/bin/save\nEnvironment="RESTIC_REPOSITORY=${repository}"\n[X-Flotilla]\nBackup=${unit}\n`;

test("a repository belongs to one unit", async () => {
  const { requests, leader } = await leading("m1");

  const codeOf = (texts: Readonly<Record<string, string>>, replace = false) =>
    requests
      .submit(
        Object.entries(texts).map(([name, text]) => ({ name, text })),
        { desired: undefined, replace },
        "by",
      )
      .then(
        () => "ok",
        (error) => error.code,
      );

  assert.is(await codeOf({ "a-backup.service": saver("a.service", "/r/a") }), "ok");
  assert.is(await codeOf({ "b-backup.service": saver("b.service", "/r/a") }), "backup-repository-taken");
  assert.is(await codeOf({ "b-backup.service": saver("b.service", "/r/b") }), "ok");

  // What it is changed to counts, and what others have until then.
  assert.is(
    await codeOf({ "b-backup.service": saver("b.service", "/r/a") }, true),
    "backup-repository-taken",
  );

  const swapped = {
    "a-backup.service": saver("a.service", "/r/b"),
    "b-backup.service": saver("b.service", "/r/a"),
  };
  assert.is(await codeOf(swapped, true), "ok");

  const both = {
    "c-backup.service": saver("c.service", "/r/c"),
    "d-backup.service": saver("d.service", "/r/c"),
  };
  assert.is(await codeOf(both), "backup-repository-taken");
  assert.is(await codeOf({ "a-backup.service": `${saver("a.service", "/r/b")}# again\n` }, true), "ok");
  leader.end();
});

test.run();
