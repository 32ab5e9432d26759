import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReport } from "../../src/bootstrap/run.ts";
import { readUserIds, warnOfDifferingUids } from "../../src/bootstrap/user-ids.ts";
import { localConnection } from "./local-connection.ts";

test("bootstrap names only the new users whose uids differ", async () => {
  const base = await readUserIds(localConnection("root", ["env"]));
  assert.is(base.get("root"), "0");

  const users = (more) => new Map([...base, ...Object.entries(more)]);
  const machine = (name, old, added) => ({ name, before: users(old), after: users({ ...old, ...added }) });
  const report = createReport(() => {}, 0);

  warnOfDifferingUids(report, [
    machine("m1", { old: "100", calendar: "101" }, { same: "105" }),
    machine("m2", { old: "101" }, { calendar: "102", same: "105", only: "106" }),
  ]);

  assert.equal(
    report.warnings.map(({ about, message }) => `${about}: ${message}`),
    ["m2: the new user calendar has uid 102, but 101 on m1"],
  );
});

test.run();
