import { test } from "uvu";
import * as assert from "uvu/assert";
import { dataProblems } from "../../../../src/api/contract/data-problems.ts";
import { findProblems } from "../../../../src/api/contract/health.ts";
import { describeProblem } from "../../../../src/api/contract/problem.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { describeReady } from "../../../../src/features/readiness/commands/report.ts";
import { readyAnswer } from "../../../../src/features/readiness/routes/contract.ts";
import { served } from "../../../api/served.ts";
import { database, saver, unit, unitsOf } from "../decisions/database.ts";

const standby = { environment: "BACKUP_COPY= BACKUP_STOPPED=no" };

const verdictOf = ({ leader }, canFailOver: boolean) =>
  [...dataProblems(viewUnit(leader, unit), canFailOver, true)].map(describeProblem);

for (const [history, isSaved, hasFailed] of [
  ["has never been copied", false, false],
  ["was copied before the cluster shrank", true, false],
  ["failed to replicate to a machine that is now gone", true, true],
] as const) {
  test(`a service on the only machine has one problem, if it ${history}`, async () => {
    const db = await database({ ...standby, isSaved });
    if (hasFailed) {
      db.backups.succeed = () => false;
      await db.save();
    }

    for (const id of ["m2", "m3"]) await db.outcome(db.requests.removeMachine(id, db.key()));
    for (const waitMs of [0, 120_000]) {
      await db.pass(waitMs);
      assert.equal(verdictOf(db, false), [
        `${unit} has no copy on another machine: add a second machine, or set DataBackup=`,
      ]);
    }
  });
}

test("with a standby, the same problem lasts until the first replication", async () => {
  const db = await database({ ...standby, isSaved: false });
  assert.match(verdictOf(db, true).join(), /has no copy on another machine: no replication to .* backup run/);

  await db.save();
  assert.equal(verdictOf(db, true), []);
});

test("the notice of lost writes outlasts the removal of their machine", async () => {
  const db = await database(standby);

  const notices = () =>
    findProblems({
      leader: "here",
      members: [],
      machines: [],
      volumes: [],
      units: [viewUnit(db.leader, unit)],
    })
      .filter(({ kind }) => kind === "writes-lost")
      .map(describeProblem);

  db.cutOff("m1");
  await db.pass(30_000);
  await db.outcome(db.requests.removeMachine("m1", db.key()));
  assert.not(db.state.machines.has("m1"));
  assert.match(notices().join(), /may have lost up to \d+ s .* on 192\.0\.2\.49 are out of reach/);

  const now = db.clock.wall();
  db.clock.wall = () => now + 8 * 86_400_000;
  assert.equal(notices(), []);
});

test("with two members, ready shows the copy, its age and the manual failover, and still fails", async () => {
  const cluster = await served(["m1", "m2"]);
  try {
    const { consensus, replica, machines, clock } = cluster;
    const [member] = consensus.members();
    const members = [...replica.state.machines.values()].map(({ id, address }) => ({
      ...member,
      id,
      address: `${address}:7400`,
    }));

    consensus.members = () => members;
    const { service, restore, backup } = unitsOf(standby);
    const helpers = [
      { name: "db-restore.service", text: restore },
      { name: saver, text: backup },
    ];

    await cluster.requests.submit(helpers, { desired: "loaded", replace: false }, "helpers");
    await cluster.start({ [unit]: service });
    await cluster.pass(2_000);
    machines.m1.become(saver, "activating");
    machines.m1.become(saver, "inactive", { startedAtMs: clock.wall(), isGood: true });
    await cluster.pass(7_000);

    const answer = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
    const text = describeReady(answer, clock.wall()).join("\n");
    assert.match(text, "1 of 1 services would not survive");
    assert.match(text, /to m2\S* after a rescue: .*\n.*its latest copy, on 192\.0\.2\.50, is 7 ?s old/);
    assert.match(
      text,
      /power off m1.*\n +flotillactl bootstrap cluster.toml --rescue\n.*accept-loss db.service/,
    );
  } finally {
    await cluster.end();
  }
});

test.run();
