import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { throwOnFailures } from "../../../../src/cli/units/failures.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { restoreBackup } from "../../../../src/features/datasets/commands/restore.ts";
import { snapshotBeforeRelease } from "../../../../src/features/rollouts/commands/release-snapshot.ts";
import { rollBackWithData } from "../../../../src/features/rollouts/commands/rollback-data.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

const name = "app.service";
const [home, standby] = [1, 2].map((number) => ({ id: `m${number}`, address: `192.0.2.${number}` }));

const unit = {
  name,
  machine: home,
  isExclusive: true,
  backup: { copiedTo: standby },
  observed: [],
  reasons: [],
};

const snapshots = [{ unit: name, by: "backup.service", id: "1234", time: "2026-01-01T00:00:00.000Z" }];
const pool = { state: "mounted", sizeBytes: 2 ** 31, freeBytes: 0, metadataFreeBytes: 2 ** 30 };

/** The messages and the error of a command while the pool of one machine is full. The command ends when it stops a unit. */
async function outputOf(full, command) {
  const clock = createVirtualClock();
  let output = "";

  const answers = {
    "POST /v1/restore-points": () => sleep(clock, 20_000).then(() => ({ datasets: [] })),
    "POST /v1/restore-points/rollback": () => ({
      snapshots,
      changed: [],
      added: [],
      destroyed: [],
      stop: [name],
      start: [name],
    }),
    "POST /v1/backups": () => ({ unit: name, machine: home, launched: [], snapshots }),
  };

  const client = {
    call: async (route) => answers[route](),
    journal: async () => {},
    units: async () => ({ units: [unit] }),
    machines: async () => (full ? { machines: [{ ...full, pool }] } : new Promise(() => {})),
    stop: async () => {
      output += "STOP";
      throw new Error("end of the test");
    },
  };

  const { write } = process.stderr;
  process.stderr.write = (text) => (output += text);

  const work = command({ client, clock, signal: new AbortController().signal }).catch(
    (error) => (output += error.message),
  );

  for (let second = 1; second <= 30; second++) {
    await new Promise(setImmediate);
    await clock.advance(clock.now() + 1_000);
  }

  await work;
  process.stderr.write = write;
  return output;
}

test("a slow snapshot names the full pool of the standby, once", async () => {
  const output = await outputOf(standby, (session) =>
    snapshotBeforeRelease(session, [
      { name, local: { unit: parseUnit(name, "[Service]\nExecStart=/bin/x\n", name) } },
    ]),
  );
  assert.match(output, /^Warning: .*the pool of .*192.0.2.2.* is full.*delete data.*\n$/);
});

test("a failed start names the full pool of its own machine", async () => {
  const verdict = { kind: "failed", on: { machine: home, load: "loaded", active: "failed", sub: "failed" } };
  const fail = (session) => throwOnFailures(session, [{ name, unit, goal: "launched", verdict }], 1_000);
  assert.match(await outputOf(home, fail), /failed on.*the pool of .* is full.*delete data/s);
  assert.not.match(await outputOf(standby, fail), "pool");
});

const options = { yes: true, block: true, timeout: 60 };

for (const [title, command] of Object.entries({
  "rollback --data": (session) => rollBackWithData(session, name, undefined, options),
  "backup restore": (session) => restoreBackup(session, name, options),
})) {
  test(`${title} warns of a full pool before it stops the service`, async () => {
    assert.match(await outputOf(home, command), /Warning: .*the pool of .* is full.*STOP/s);
  });
}

test("a restore says that it could not check the pool, and proceeds", async () => {
  const output = await outputOf(undefined, (session) => restoreBackup(session, name, options));
  assert.match(output, /Warning: cannot check .*timed out.*STOP/s);
});

test.run();
