import { test } from "uvu";
import * as assert from "uvu/assert";
import { createContact } from "../../../../src/core/leader/machines/contact.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine } from "../link.ts";
import { testContext } from "../test-context.ts";

/** A ready machine that has answered no renewal for a second, and is suspect. */
async function silentMachine() {
  const cluster = testCluster("m1");
  const base = testContext(cluster);
  const placed = new Set(["db.service", "web.service"]);
  const context = { ...base, view: { ...base.view, placedOn: () => placed } };
  const fake = fakeMachine("m1").link;
  const answers = [];
  const renew = () => new Promise((resolve) => answers.push(resolve));
  const link = { ...fake, closed: fake.commands.ended, registration: { ...fake.registration, renew } };
  const seen = { obeysSinceMs: 0, toleratedUntilMs: 0 };
  const onAway = () => void context.propose({ kind: "suspect", machine: "m1", reason: "silence" });
  const contact = createContact({ context, machineId: "m1", seen, limitMs: () => 15_000, onAway });

  contact.ready(link);
  contact.lease.use(link.registration);
  void link.closed.then(contact.lost);
  void contact.lease.prepare()();
  await context.clock.advance(1_000);

  const status = () => cluster.state.machines.get("m1").status;
  assert.is(status(), "suspect");

  const answer = async () => {
    answers.shift()("ok");
    await new Promise(setImmediate);
  };

  return { clock: context.clock, lease: contact.lease, link, placed, status, answer };
}

test("a handover does not wait for a silent connection", async () => {
  const { lease, link } = await silentMachine();
  assert.is((await link.closed).code, "machine-silent");
  assert.is(await lease.idle(), false);
});

test("a late answer resumes the renewals, for a limited time", async () => {
  const { clock, lease, status, answer } = await silentMachine();
  await answer();
  assert.is(status(), "up");
  assert.ok(lease.prepare());

  await clock.advance(20_000);
  assert.is(status(), "suspect");
  assert.is(lease.prepare(), undefined);
});

test("it renews nothing once one of its units has been released, before or after the answer", async () => {
  const before = await silentMachine();
  before.placed.delete("db.service");
  await before.answer();
  assert.is(before.status(), "suspect");

  const after = await silentMachine();
  await after.answer();
  after.placed.delete("db.service");
  assert.is(after.lease.prepare(), undefined);
});

test.run();
