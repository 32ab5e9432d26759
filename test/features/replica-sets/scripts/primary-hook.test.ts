import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseReport } from "../../../../src/features/replica-sets/scripts.ts";

const report = (more) => JSON.stringify({ role: "empty", disk: "0123abcd", promised: 0, ...more });

test("a report needs only its role, disk and promise", () => {
  const { data, epoch, position, standbys } = parseReport(report(), "status");
  assert.equal({ data, epoch, position, standbys }, { data: "", epoch: 0, position: 0, standbys: [] });
});

test("an invalid report is an error that names the verb and the key", () => {
  for (const [output, message] of [
    ["", /seal printed an invalid report: expected one JSON object/],
    [`starting\n${report()}`, /expected one JSON object/],
    [report({ role: "master" }), /role/],
    [report({ disk: "a'; b" }), /disk/],
    [report({ position: 2 ** 53 }), /position/],
    [report({ position: -1 }), /position/],
  ]) {
    assert.throws(() => parseReport(output, "seal"), message);
  }
});

test.run();
