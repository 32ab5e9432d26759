// The machines of fake/ boot at other addresses.
import "../features.ts";
import dns from "node:dns/promises";
import { readdirSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createFleet, type Fleet, listed } from "./fake/fleet.ts";

let fleet: Fleet;

test.before.each(() => {
  fleet = createFleet();
});

test.after.each(() => fleet.end());

const [OLD, NEW] = ["192.0.2", "198.51.100"];
const silence = async () => [];
const agree = async () => true;

// Without DNS, a host name stands for the address at which the machine was reached.
dns.lookup = async () => [];
syncBuiltinESMExports();

/** Machine `n` is in the nth of these networks. */
const fileOf = (networks: readonly string[], hasMesh = false) => ({
  ...(hasMesh && { mesh: "10.77.0.0/16" }),
  machine: networks.map((network, index) => {
    const address = `${network}.${index + 1}`;
    return listed(
      index + 1,
      hasMesh ? { address: `10.77.0.${index + 1}`, public_address: address } : { address },
    );
  }),
});

/** Bootstraps in the old network, and boots the machines in these. Returns the new cluster file. */
async function moveTo(networks: readonly string[], hasMesh = false) {
  const before = networks.map(() => OLD);
  assert.equal((await fleet.run(fileOf(before, hasMesh))).failures, []);

  for (const [index, network] of networks.entries()) {
    if (network !== OLD) fleet.bootElsewhere(`m${index + 1}`, hasMesh);
  }

  return fileOf(networks, hasMesh);
}

/** Returns the questions that it has answered with yes. */
async function finish(file, more = {}): Promise<string[]> {
  const questions: string[] = [];
  const vouch = async (question: string) => questions.push(question) > 0;
  assert.equal((await fleet.run(file, { lookFor: silence, vouch, ...more })).failures, []);

  const { enrolled, members, machines } = fleet.snapshot();
  assert.equal(
    enrolled.map(([, { address, publicAddress }]) => publicAddress ?? address).sort(),
    file.machine.map(({ address, public_address }) => public_address ?? address).sort(),
  );
  assert.equal(
    members.map(([, address]) => address),
    file.machine.filter(({ member }) => member).map(({ address }) => `${address}:7400`),
  );
  assert.not.match(JSON.stringify(machines), "moved-members");

  const again = await fleet.run(file);
  assert.equal([again.changes, again.failures], [[], []]);
  return questions;
}

async function expectQuestion(file): Promise<void> {
  const { failures } = await fleet.run(file, { lookFor: silence });
  assert.match(failures[0]?.hint ?? "no question", "echo off | flotillactl bootstrap cluster.toml");
}

const placeOn = (name: string, isExclusive = true) =>
  fleet.cluster.units.push({ isExclusive, machine: { id: fleet.machine(name).id } });

const viewOf = (name: string) => fleet.cluster.enrolled.get(fleet.machine(name).id)!;

for (const hasMesh of [false, true]) {
  for (const networks of [[NEW], [NEW, OLD], [NEW, OLD, NEW], [NEW, NEW, NEW, NEW]]) {
    test(`a move to ${networks.join(", ")} ${hasMesh ? "with" : "without"} a mesh asks once`, async () => {
      const file = await moveTo(networks, hasMesh);
      const before = fleet.snapshot();

      assert.equal((await fleet.run(file, { lookFor: silence, isDry: true })).failures, []);
      await expectQuestion(file);
      if (hasMesh || networks.length > 1) assert.equal(fleet.snapshot(), before);

      assert.is((await finish(file)).length, 1);
    });
  }

  test(`copies ${hasMesh ? "with" : "without"} a mesh are refused while one original answers`, async () => {
    const file = await moveTo([NEW, NEW, NEW], hasMesh);
    const before = fleet.snapshot();

    const lookFor = async ({ name }) => (name === "m2" ? [{ kind: "machine", at: `${OLD}.2` }] : []);
    const { failures } = await fleet.run(file, { lookFor, vouch: agree });

    assert.match(failures[0].message, `${NEW}.2 is a copy of the machine, which still runs at ${OLD}.2`);
    assert.equal(fleet.snapshot(), before);
  });
}

test("an original that only the new machine reaches is found too", async () => {
  const file = await moveTo([NEW]);
  fleet.machine("m1").scanned = `${OLD}.1 ${listed(1).host_key}\n`;

  const { failures } = await fleet.run(file, { lookFor: silence, vouch: agree });
  assert.match(failures[0].message, "is a copy of the machine");
});

test("members that are added in the same edit do not count as having stayed", async () => {
  const file = await moveTo([OLD, NEW], true);
  const grown = { ...file, machine: [...file.machine, fileOf([OLD, OLD, OLD], true).machine[2]] };

  await expectQuestion(grown);
});

test("one member of three moves without a question, because its lease ends", async () => {
  assert.equal(await finish(await moveTo([OLD, NEW, OLD])), []);
});

for (const networks of [
  [OLD, NEW, OLD],
  [OLD, OLD, OLD, NEW],
]) {
  const name = `m${networks.indexOf(NEW) + 1}`;

  test(`${name} alone moves in a mesh after a question, if it has an exclusive unit`, async () => {
    const file = await moveTo(networks, true);
    placeOn(name);
    const before = fleet.snapshot();

    await expectQuestion(file);
    assert.equal(fleet.snapshot(), before);
    assert.is((await finish(file)).length, 1);
  });

  test(`${name} alone moves in a mesh without a question, if nothing could run twice`, async () => {
    const file = await moveTo(networks, true);
    placeOn(name, false);
    placeOn("m1");

    assert.equal(await finish(file), []);
  });
}

/** The machines of a mesh have host names. That of `name` then leads to the new network. */
async function resolveElsewhere(name: string, count = 3) {
  const file = fileOf(Array(count).fill(OLD), true);
  for (const [index, table] of file.machine.entries()) {
    fleet.machine(table.name).reachedAt = table.public_address;
    table.public_address = `host.of.machine.${index + 1}.example`;
  }

  assert.equal((await fleet.run(file)).failures, []);
  fleet.machine(name).reachedAt = `${NEW}.${name.slice(1)}`;
  placeOn(name);
  return file;
}

test("a host name that leads to another boot elsewhere is a move", async () => {
  const file = await resolveElsewhere("m2");
  fleet.bootElsewhere("m2", true);
  const before = fleet.snapshot();

  const lookFor = async ({ publicAddress }) => [{ kind: "machine", at: publicAddress }];
  const { failures } = await fleet.run(file, { lookFor, isDry: true });
  assert.match(failures[0]?.message ?? "", `is a copy of the machine, which still runs at ${OLD}.2`);

  await expectQuestion(file);
  assert.equal(fleet.snapshot(), before);
  assert.is((await finish(file)).length, 1);
});

test("such a move is also found while no member runs", async () => {
  const file = await resolveElsewhere("m4", 4);
  fleet.bootElsewhere("m4", true);
  for (const name of ["m1", "m2", "m3"]) fleet.machine(name).state.running = "";

  await expectQuestion(file);
});

for (const count of [2, 3]) {
  test(`dynamic DNS on one of ${count} machines needs no answer without a reboot`, async () => {
    const file = await resolveElsewhere("m2", count);
    Object.assign(viewOf("m2"), { status: "suspect" });
    fleet.machine("m2").formerEndpoint = `${OLD}.2`;

    assert.equal(await finish(file), []);
  });
}

test("the search in a mesh gets the address under which the SSH alias is saved", async () => {
  const file = await moveTo([OLD, NEW, OLD], true);
  const sought = [];
  const lookFor = async ({ address, publicAddress }) => {
    sought.push([address, publicAddress]);
    return [];
  };

  await fleet.run(file, { lookFor, isDry: true });
  assert.equal(sought, [["10.77.0.2", `${OLD}.2`]]);
});

test("the new machine's own answer at its address in the mesh proves nothing", async () => {
  const file = await moveTo([NEW], true);
  fleet.machine("m1").bootIdAtFormerAddress = fleet.machine("m1").bootId;

  const { failures } = await fleet.run(file, { lookFor: async () => [{ kind: "machine", at: "10.77.0.1" }] });
  assert.match(failures[0]?.message ?? "", "cannot know whether");
});

test("an unclear answer draws one warning", async () => {
  const file = await moveTo([NEW]);
  const lookFor = async ({ address }) => [{ kind: "unclear", at: address, reason: "refused" }];

  const { warnings } = await fleet.run(file, { lookFor, vouch: agree });
  assert.equal(
    warnings.map(({ message }) => message).filter((message) => message.includes("cannot tell")),
    [`cannot tell at ${OLD}.1 whether m1 is off: refused`],
  );
});

for (const [networks, hasMesh] of [
  [[NEW], false],
  [[NEW, OLD], false],
  [[NEW, NEW, NEW], false],
  [[NEW, NEW, NEW], true],
  [[NEW, NEW, OLD], true],
] as const) {
  test(`--yes does not answer for a move to ${networks.join(", ")} ${hasMesh ? "with" : "without"} a mesh`, async () => {
    const file = await moveTo(networks, hasMesh);
    const { failures } = await fleet.run(file, { lookFor: silence, confirm: agree });
    assert.match(failures[0].message, "cannot know whether the former machines are off");
  });
}

/** Of three members and a worker, m1 and the worker survive, at new addresses. Returns the file that lists them. */
async function loseMajority(hasMesh: boolean) {
  const file = await moveTo([NEW, OLD, OLD, NEW], hasMesh);
  const { routes, enrolled } = fleet.cluster;
  for (const name of ["m2", "m3"]) fleet.machine(name).state.running = "";

  routes["DELETE machines/:id"] = (_, id) => void enrolled.delete(id);
  for (const name of ["m1", "m4"]) {
    fleet.machine(name).unreached = file.machine.slice(1, 3).map(({ address }) => address);
  }

  return { ...file, machine: [file.machine[0], file.machine[3]] };
}

for (const hasMesh of [false, true]) {
  const rescue = { isRescuing: true, lookFor: silence, confirm: agree };
  const survivors = `survivors that have moved ${hasMesh ? "with" : "without"} a mesh`;

  test(`a rescue of ${survivors} asks about their originals and the lost machines, and gives them their new addresses`, async () => {
    const file = await loseMajority(hasMesh);
    const former = fleet.machine("m1").state.member.cluster;

    assert.is((await finish(file, rescue)).length, 2);
    assert.is.not(fleet.machine("m1").state.member.cluster, former);
  });

  test(`a rescue of ${survivors} changes nothing if they may be copies`, async () => {
    const file = await loseMajority(hasMesh);
    const read = () => [fleet.snapshot(), readdirSync(fleet.statePath)];
    const before = read();

    const refusalOf = (more) =>
      fleet.run(file, { ...rescue, ...more }).then(
        () => "begun",
        ({ code }) => code,
      );

    assert.is(await refusalOf({}), "not-confirmed");
    assert.is(
      await refusalOf({ vouch: async (question) => !question.startsWith("Rescue") }),
      "not-confirmed",
    );
    for (const original of ["m1", "m4"]) {
      const lookFor = async ({ name }) => (name === original ? [{ kind: "machine", at: "its alias" }] : []);
      assert.is(await refusalOf({ lookFor, vouch: agree }), "move-refused");
    }

    assert.equal(read(), before);
  });
}

for (const failing of ["write", "control-service stop", "control-service start", "remove-file"]) {
  test(`a move that fails at ${failing} finishes at the next run`, async () => {
    const file = await moveTo([NEW, NEW, NEW]);
    const failOnTwo = (command) => {
      for (const name of ["m2", "m3"]) fleet.machine(name).failing = command;
    };

    failOnTwo(failing);
    assert.ok((await fleet.run(file, { lookFor: silence, vouch: agree })).failures.length > 0);

    failOnTwo(undefined);
    await finish(file);
  });
}

test.run();
