import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";
import { holdStop } from "../link.ts";

const service = "[Service]\nExecStart=/bin/x\n";
const onSsd = "[X-Fleet]\nMachineMetadata=disk=ssd\n";
const follower = `${service}${onSsd}MachineOf=lead.service\n`;

/** Machines, and which of them have `disk=ssd`. */
async function cluster(...names: readonly string[]) {
  const leader = await leading(...names);
  const { requests, replica, pass } = leader;

  const setSsd = async (...having: readonly string[]) => {
    const changes = names.map((machine) => ({
      machine,
      key: "disk",
      value: having.includes(machine) ? "ssd" : null,
    }));

    await requests.setMetadata(changes, crypto.randomUUID());
    await pass(20_000);
  };

  const homes = () =>
    [...replica.state.placements.values()].map(({ unit, machine }) => `${unit} ${machine}`).sort();

  return { ...leader, setSsd, homes };
}

test("a follower that fits nowhere is refused; where a machine takes both, both go there", async () => {
  const { start, setSsd, homes, leader } = await cluster("m1", "m2");
  await start({ "lead.service": service });
  await start({ "follow.service": follower });
  assert.equal(homes(), ["lead.service m1"]);
  assert.match(leader.placer.refusals("follow.service")[0]?.message ?? "", "requires disk=ssd");

  await setSsd("m2");
  assert.equal(homes(), ["follow.service m2", "lead.service m2"]);
});

test("what requires another unit goes where it fits, and that with it, whenever such a machine comes", async () => {
  const { start, setSsd, homes } = await cluster("m1", "m2");
  await setSsd("m1");
  await start({ "db.service": service, "app.service": `[Unit]\nRequires=db.service\n${service}${onSsd}` });
  await setSsd();
  assert.equal(homes(), ["db.service m1"]);

  await setSsd("m2");
  assert.equal(homes(), ["app.service m2", "db.service m2"]);
});

test("a follower that never ran, and fits nowhere, does not keep its leader from leaving a machine", async () => {
  const { start, requests, pass, homes } = await cluster("m1", "m2");
  await start({ "lead.service": service });
  await start({ "follow.service": follower });
  assert.equal(homes(), ["lead.service m1"]);

  await requests.setDrained("m1", true, "drain");
  await pass(20_000);
  assert.equal(homes(), ["lead.service m2"]);
});

test("a timer leaves with the service that it starts, and is back with it", async () => {
  const { start, setSsd, homes, machines } = await cluster("m1");
  await setSsd("m1");
  await start({ "job.timer": "[Timer]\nOnCalendar=daily\n", "job.service": `${service}${onSsd}` });
  await setSsd();
  assert.equal([homes(), machines["m1"]?.active.get("job.timer")], [[], "inactive"]);

  await setSsd("m1");
  assert.is(machines["m1"]?.active.get("job.timer"), "active");
});

test("a follower that does not fit any more leaves alone, and is not placed there again, however long its stop takes", async () => {
  const { start, machines, requests, replica, pass } = await leading("m1");

  const setDisk = (value: string | null) =>
    requests.setMetadata([{ machine: "m1", key: "disk", value }], crypto.randomUUID());

  await setDisk("ssd");
  await start({
    "a.service": "[Service]\nExecStart=/bin/a\n",
    "b.service": "[Service]\nExecStart=/bin/b\n[X-Fleet]\nMachineOf=a.service\nMachineMetadata=disk=ssd\n",
  });

  assert.is(replica.state.placements.size, 2);
  const release = holdStop(machines["m1"]!, "b.service");
  const { length } = replica.state.events;
  await setDisk(null);
  await pass(5_000);

  const told = replica.state.events.slice(length);
  assert.ok(told.length < 5, `${told.length} events`);

  release();
  await pass(5_000);
  assert.is(machines["m1"]?.active.get("b.service"), "inactive");
  assert.is(machines["m1"]?.active.get("a.service"), "active");
  assert.is(replica.state.placements.size, 1);
});

test.run();
