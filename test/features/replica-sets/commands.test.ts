import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { describeFindings } from "../../../src/features/replica-sets/commands/replica-set.ts";

const instance = (number, risks, warnings) => ({
  name: `db@${number}.service`,
  replication: { risks, warnings },
});

test("each finding of a replica set is printed once, with its instances", () => {
  const before = [
    instance(1, ["fsync is off"], ["t is unlogged"]),
    instance(2, ["fsync is off"]),
    instance(3),
  ];
  assert.equal(describeFindings(before), [
    "Warning: db@1.service, db@2.service: fsync is off",
    "Warning: db@1.service: t is unlogged",
  ]);

  const after = [instance(1, ["replay is paused"]), instance(2, ["fsync is off"], ["t is unlogged"])];
  assert.equal(describeFindings(after, before), ["Warning: db@1.service: replay is paused"]);
});

test.run();
