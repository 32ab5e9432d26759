import { test } from "uvu";
import * as assert from "uvu/assert";
import type { CommandOf, RequestCommand } from "../../../src/core/cluster/command.ts";
import { loadState, saveState } from "../../../src/core/cluster/state.ts";
import type { Attachment } from "../../../src/core/unit/attachment.ts";
import { testCluster } from "./state.ts";

const dropIn = (text: string): Attachment => ({
  ...{ kind: "drop-in", name: "a.conf", mode: 0o644, isSecret: false },
  text,
});

const submit = (files?: readonly Attachment[], replace = true): CommandOf<"submit"> => ({
  kind: "submit",
  units: [{ name: "x.service", text: "t", hash: "h", ...(files ? { files } : {}) }],
  replace,
  again: [],
  wereGlobal: [],
});

test("files are part of a unit's contents, stay when they are left out, and go when they are taken away", () => {
  const cluster = testCluster();
  const record = () => cluster.state.units.get("x.service");

  const outcome = (order: RequestCommand) => {
    const answer = cluster.do(order);
    return answer.ok ? (answer.value as { outcome: string }[])[0]?.outcome : answer.code;
  };

  assert.is(outcome(submit([dropIn("1")])), "created");
  const first = record();
  assert.is(outcome(submit([dropIn("1")], false)), "unchanged");
  assert.is(outcome(submit()), "unchanged");
  assert.is(record()?.files, first?.files);
  assert.is(outcome(submit([dropIn("2")], false)), "differs");
  assert.is(outcome(submit([dropIn("2")])), "replaced");
  assert.is.not(record()?.filesVersion, first?.filesVersion);

  const again = loadState(saveState(cluster.state));
  assert.equal(again.units.get("x.service"), record());
  assert.is(outcome(submit([])), "replaced");
  assert.is(record()?.files, undefined);
  assert.is(record()?.filesVersion, undefined);
});

test.run();
