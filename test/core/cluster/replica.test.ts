import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReplica, type Replica } from "../../../src/core/cluster/apply.ts";
import type { Command } from "../../../src/core/cluster/command.ts";
import { parseUnitFile } from "../../../src/core/unit/file.ts";
import { parseUnit, unitHash } from "../../../src/core/unit/unit.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";
import { machine } from "./state.ts";

function member() {
  const clock = createVirtualClock();
  const replica = createReplica(clock);
  let index = 0;

  const apply = (command: Command) =>
    replica.apply({ index: ++index, term: 1, data: JSON.stringify({ epoch: 1, at: 0, command }) });

  return { clock, replica, apply };
}

const suspect: Command = { kind: "suspect", machine: "a", reason: "silence" };
const up: Command = { kind: "machine-up", machine: "a", bootId: "1" };
const enrol: Command = { kind: "enrol", machine: machine("a") };

test("a suspicion counts from when it arrived, and ends with its withdrawal", async () => {
  const { clock, replica, apply } = member();
  for (const command of [enrol, up]) apply(command);
  await clock.advance(1000);
  apply(suspect);
  await clock.advance(2000);
  apply(suspect);
  assert.is(replica.suspectedSinceMs("a"), 1000);

  apply(up);
  assert.is(replica.suspectedSinceMs("a"), undefined);
});

test("a snapshot may hide that the machine was up and renewed in between: its suspicion counts from now", async () => {
  const [leader, behind] = [member(), member()];
  for (const { apply } of [leader, behind]) for (const command of [enrol, up, suspect]) apply(command);
  for (const command of [up, suspect]) leader.apply(command);
  await behind.clock.advance(5000);

  const { replica }: { replica: Replica } = behind;
  replica.restore(leader.replica.snapshot());
  assert.is(replica.suspectedSinceMs("a"), 5000);
});

test("a parsed unit stays in memory only until it is destroyed", () => {
  const { apply } = member();
  const [name, text] = ["job.service", "[Service]\nExecStart=/bin/true\n"];
  const parsed = parseUnit(name, text);

  const units = [{ name, text, hash: unitHash(parseUnitFile(text, name)) }];
  apply({ kind: "submit", units, replace: false, again: [], wereGlobal: [] });
  assert.is(parseUnit(name, text), parsed);

  apply({ kind: "destroy", names: [name], wereGlobal: [] });
  assert.is.not(parseUnit(name, text), parsed);
});

test.run();
