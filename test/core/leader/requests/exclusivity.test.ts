import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { judge } from "../../../../src/cli/units/verdict.ts";
import { dryRun } from "../../../../src/features/apply/requests.ts";
import { describeError } from "../../../../src/util/error.ts";
import { leading } from "../leading.ts";

const unit = "web.service";
const plain = "[Service]\nExecStart=/bin/web\n";
const global = `${plain}[X-Fleet]\nGlobal=yes\n`;
const exclusive = `${plain}[X-Flotilla]\nExclusive=yes\n`;
const outcomeOf = (request) => request.then(() => "accepted", describeError);

const countRunning = (machines) =>
  Object.values(machines).filter(({ active }) => active.get(unit) === "active").length;

for (const [title, before, name, text] of [
  ["a global unit", global, unit, exclusive],
  ["a unit that has failed over", plain, unit, exclusive],
  ["the requirement of a new unit", plain, "db.service", `${exclusive}[Unit]\nRequires=${unit}\n`],
]) {
  test(`${title} becomes exclusive only once its lost machine is confirmed dead`, async () => {
    const { start, cutOff, pass, machines, requests, replica } = await leading("m1", "m2", "m3");
    await start({ [unit]: before });
    cutOff("m1");
    await pass(20_000);

    const running = countRunning(machines);
    const refusal = /web.service would become exclusive.*not stopped.*192.0.2.49.*unreachable/;
    assert.match(
      await outcomeOf(dryRun(requests, [{ name, text }], [{ action: "submit", names: [name] }])),
      refusal,
    );
    assert.match(await outcomeOf(start({ [name]: text })), refusal);

    await pass(5_000);
    assert.is(countRunning(machines), running);

    await requests.leader.propose(
      { kind: "confirm-dead", machine: "m1", held: [], operator: "test", earlyMs: 0 },
      "dead",
    );

    await start({ [name]: text });
    await pass(5_000);
    assert.equal([countRunning(machines), replica.state.placements.get(unit).exclusive], [1, true]);
  });
}

test("a unit keeps running if no machine could take it as an exclusive one", async () => {
  const { start, machines } = await leading("m1", "m2");
  await start({ [unit]: global });

  const text = `${exclusive}[X-Fleet]\nMachineMetadata=role=edge\n`;
  assert.match(await outcomeOf(start({ [unit]: text })), /not stopped: web.service requires role=edge/);
  assert.is(countRunning(machines), 2);
});

test("with all machines up, a client waits for slow stops", async () => {
  const { start, pass, machines, leader, clock } = await leading("m1", "m2", "m3");
  await start({ [unit]: global });

  for (const { link } of Object.values(machines)) {
    const { stop } = link;
    link.stop = (...args) => new Promise((done) => clock.after(5_000, done)).then(() => stop(...args));
  }

  await start({ [unit]: exclusive });
  const verdicts = new Set();
  for (let step = 0; step < 400; step++) {
    verdicts.add(judge(viewUnit(leader, unit), "launched", []).kind);
    await pass(50);
  }

  assert.equal([[...verdicts], countRunning(machines)], [["waiting", "reached"], 1]);
});

test.run();
