import { test } from "uvu";
import * as assert from "uvu/assert";
import type { ClusterState } from "../../src/core/cluster/state.ts";
import { withNames } from "../../src/daemon/log-events.ts";
import type { Fields } from "../../src/util/log.ts";
import { machine } from "../core/cluster/state.ts";

test("a record has the machine's name beside its id", () => {
  const id = "a".repeat(32);
  const machines = new Map([[id, { ...machine(id), name: "w1" }]]) as unknown as ClusterState["machines"];
  const told: [string, Fields | undefined][] = [];
  const log = withNames((_, message, fields) => void told.push([message, fields]), { machines });

  log("info", "ready", { machine: id });
  log("info", `no such step on ${id}`, { unit: "a.service" });
  log("info", "leading");

  assert.equal(told, [
    ["ready", { machine: id, machine_name: "w1" }],
    [`no such step on w1 (${id})`, { unit: "a.service" }],
    ["leading", undefined],
  ]);
});

test.run();
