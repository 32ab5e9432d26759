// The machines of fake/ boot at other addresses.
import "../features.ts";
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
async function finish(file): Promise<string[]> {
  const questions: string[] = [];
  const confirm = async (question: string) => questions.push(question) > 0;
  assert.equal((await fleet.run(file, { lookFor: silence, confirm })).failures, []);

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

for (const hasMesh of [false, true]) {
  for (const networks of [[NEW], [NEW, OLD], [NEW, OLD, NEW], [NEW, NEW, NEW, NEW]]) {
    test(`a move to ${networks.join(", ")} ${hasMesh ? "with" : "without"} a mesh asks once`, async () => {
      const file = await moveTo(networks, hasMesh);
      const before = fleet.snapshot();

      assert.equal((await fleet.run(file, { lookFor: silence, isDry: true })).failures, []);
      assert.match((await fleet.run(file, { lookFor: silence })).failures[0].hint, "with --yes");
      assert.equal(fleet.snapshot(), before);

      assert.is((await finish(file)).length, 1);
    });
  }

  test(`copies ${hasMesh ? "with" : "without"} a mesh are refused while one original answers`, async () => {
    const file = await moveTo([NEW, NEW, NEW], hasMesh);
    const before = fleet.snapshot();

    const lookFor = async ({ name, address }) => (name === "m2" ? [{ kind: "machine", at: address }] : []);
    const { failures } = await fleet.run(file, { lookFor, confirm: async () => true });

    assert.match(failures[0].message, `${NEW}.2 is a copy of the machine, which still runs at ${OLD}.2`);
    assert.equal(fleet.snapshot(), before);
  });
}

test("an original that only the new machine reaches is found too", async () => {
  const file = await moveTo([NEW]);
  fleet.machine("m1").scanned = `${OLD}.1 ${listed(1).host_key}\n`;

  const { failures } = await fleet.run(file, { lookFor: silence, confirm: async () => true });
  assert.match(failures[0].message, "is a copy of the machine");
});

test("members that are added in the same edit do not count as having stayed", async () => {
  const file = await moveTo([OLD, NEW], true);
  const grown = { ...file, machine: [...file.machine, fileOf([OLD, OLD, OLD], true).machine[2]] };

  assert.match((await fleet.run(grown, { lookFor: silence })).failures[0].hint, "with --yes");
});

test("one member of three moves without a question, because its lease ends", async () => {
  assert.equal(await finish(await moveTo([OLD, NEW, OLD])), []);
});

for (const failing of ["write", "control-service stop", "control-service start", "remove-file"]) {
  test(`a move that fails at ${failing} finishes at the next run`, async () => {
    const file = await moveTo([NEW, NEW, NEW]);
    const failOnTwo = (command) => {
      for (const name of ["m2", "m3"]) fleet.machine(name).failing = command;
    };

    failOnTwo(failing);
    assert.ok((await fleet.run(file, { lookFor: silence, confirm: async () => true })).failures.length > 0);

    failOnTwo(undefined);
    await finish(file);
  });
}

test.run();
