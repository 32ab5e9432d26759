// All of bootstrap, against the machines of fake/.
import "../features.ts";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Report } from "../../src/bootstrap/run.ts";
import { emptyState } from "../../src/core/cluster/state.ts";
import { FORMER_RELEASE, RELEASE_BELOW_FLOOR } from "./fake/cluster.ts";
import { createFleet, type Fleet, listed } from "./fake/fleet.ts";
import { INJECTED } from "./fake/machine.ts";

const fleets: Fleet[] = [];

test.after.each(() => {
  for (const fleet of fleets.splice(0)) {
    fleet.end();
  }
});

function openFleet(): Fleet {
  fleets.push(createFleet());
  return fleets.at(-1)!;
}

const plainFile = (...numbers: number[]) => ({
  lease: { ttl_ms: 9000, grace_ms: 2000 },
  machine: numbers.map((number) => listed(number)),
});

/** A cluster file that gives every step something to do. */
const fullFile = (...numbers: number[]) => ({
  ...plainFile(),
  mesh: "10.77.0.0/16",
  packages: ["restic", "drbd-utils"],
  pool: { size: "2G" },
  private_network: true,
  earlyoom: true,
  pull_policy: "missing",
  storage: "sync",
  pool_interval: "10s",
  memory_reserve: "320M",
  transfer_rate: "20Mbit",
  max_data_loss: "5min",
  machine: numbers.map((number) =>
    listed(number, { address: `10.77.0.${number}`, public_address: `192.0.2.${number}` }),
  ),
});

/** A longer TTL takes effect before the other lease settings, so each of them counts as a change. */
const changesOf = ({ changes }: Report): string[] =>
  changes.flatMap(({ about, what }) => what.match(/\b\w+Ms \d+/g) ?? `${about}: ${what}`);

const readState = ({ statePath }: Fleet): string[] =>
  existsSync(statePath)
    ? readdirSync(statePath).map((name) => readFileSync(join(statePath, name), "utf8"))
    : [];

/** Runs a dry run, the real run and a further one, and checks that they agree. Returns the changes. */
async function converge(fleet: Fleet, file: object, rotate: string[] = []): Promise<string[]> {
  const before = [fleet.snapshot(), readState(fleet)];
  const dry = await fleet.run(file, { isDry: true, rotate });
  assert.equal(dry.failures, []);
  assert.equal([fleet.snapshot(), readState(fleet)], before, "the dry run has changed something");

  const real = await fleet.run(file, { rotate });
  assert.equal(real.failures, []);
  assert.equal(changesOf(dry).sort(), changesOf(real).sort());

  const after = fleet.snapshot();
  const again = await fleet.run(file);
  assert.equal([again.changes, again.failures], [[], []]);
  assert.equal(fleet.snapshot(), after, "the second run has changed something");

  return changesOf(real);
}

test("a new cluster gets its members, machines and lease", async () => {
  const fleet = openFleet();
  await converge(fleet, plainFile(1, 2, 3, 4));

  const { machines, members, enrolled, settings } = fleet.snapshot();
  assert.equal(
    machines.map(({ starts }) => starts),
    [1, 1, 1, 0],
  );
  assert.equal([members.length, enrolled.length, settings["lease"]["ttlMs"]], [3, 4, 9000]);
  assert.equal(machines[3].authorizedKeys.match(/shop m\d/g), ["shop m1", "shop m2", "shop m3"]);
});

test("every key of the cluster file takes effect", async () => {
  const fleet = openFleet();
  await converge(fleet, fullFile(1, 2, 3, 4));

  const { machines, enrolled, settings } = fleet.snapshot();
  for (const { packages, pool, hook, earlyoom, files, mesh } of machines) {
    assert.equal(packages, ["btrfs-progs", "drbd-utils", "earlyoom", "restic", "wireguard-tools"]);
    assert.is(Number(pool), 2 * 2 ** 30);
    assert.match(hook, "fsfreeze");
    assert.match(earlyoom, "ExecStart=/usr/bin/earlyoom");
    assert.is(files["/etc/flotilla/private-network"], "");
    assert.is(mesh.runningConfig.match(/PublicKey = m\d-key1/g).length, 3);
    assert.match(mesh.unit, "xfrm policy update");
  }

  assert.equal(
    enrolled.map(([, { publicAddress }]) => publicAddress).sort(),
    [1, 2, 3, 4].map((number) => `192.0.2.${number}`),
  );
  assert.equal(Object.values(settings).slice(1), [
    { policy: "missing" },
    { storage: "sync" },
    { intervalMs: 10_000 },
    { bytes: 320 * 2 ** 20 },
    { bytesPerSecond: 2_500_000 },
    { limit: "5min" },
  ]);
});

test("one machine grows to four without a restart", async () => {
  const fleet = openFleet();
  await converge(fleet, fullFile(1));
  const changes = await converge(fleet, fullFile(1, 2, 3, 4));

  assert.ok(changes.includes("m1: change the mesh's peers: add m2, m3, m4"));
  assert.equal(
    fleet.snapshot().machines.map(({ starts }) => starts),
    [1, 1, 1, 0],
  );
  assert.equal([fleet.cluster.members.size, fleet.cluster.enrolled.size], [3, 4]);
});

test("a mesh keeps its filter, and one without it stops bootstrap until cluster.toml chooses", async () => {
  const fleet = openFleet();
  const filtered = () => fleet.snapshot().machines.filter(({ mesh }) => mesh.unit.includes("xfrm")).length;

  await converge(fleet, fullFile(1));
  await converge(fleet, fullFile(1, 2));
  await converge(fleet, fullFile(1, 2, 3));
  assert.is(filtered(), 3);

  const declined = { ...fullFile(1, 2, 3), mesh_filter: false };
  assert.ok((await converge(fleet, declined)).includes("m1: admit the mesh's peers from any address"));
  assert.is(filtered(), 0);

  const before = fleet.snapshot();
  assert.match(await fleet.run(fullFile(1, 2, 3, 4)).then(JSON.stringify, String), "the mesh has no filter");
  assert.equal(fleet.snapshot(), before);

  await converge(fleet, { ...fullFile(1, 2, 3, 4), mesh_filter: true });
  assert.is(filtered(), 4);
});

function downgrade(fleet: Fleet, release = FORMER_RELEASE): void {
  for (const name of ["m1", "m2", "m3"]) {
    Object.assign(fleet.machine(name).state, { release, running: release });
  }
}

test("a running cluster below the floor is refused before anything changes, also in a dry run", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));
  downgrade(fleet, RELEASE_BELOW_FLOOR);

  const expectRefusal = async (reason: RegExp) => {
    const before = [fleet.snapshot(), readState(fleet)];
    for (const isDry of [true, false]) {
      const error = await fleet
        .run({ ...plainFile(1, 2, 3), earlyoom: true }, { isDry })
        .catch((error) => error);
      assert.is(error.code, "cluster-too-old");
      assert.match(error.message, reason);
      assert.match(error.hint, /two steps.*0\.13\.0 \(commit 0bf53f7a\)/);
      assert.equal([fleet.snapshot(), readState(fleet)], before);
    }
  };

  await expectRefusal(/uses storage format 17/);

  // One old member holds the format back.
  for (const name of ["m1", "m2"]) {
    Object.assign(fleet.machine(name).state, { release: FORMER_RELEASE, running: FORMER_RELEASE });
  }
  await expectRefusal(/uses storage format 17/);

  for (const name of ["m1", "m2", "m3"]) fleet.machine(name).failing = "flotillactl";
  await expectRefusal(/runs release 0\.12\.0/);
});

test("a stopped cluster below the floor is upgraded directly", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));
  const { release } = fleet.machine("m1").state;
  for (const name of ["m1", "m2", "m3"]) {
    Object.assign(fleet.machine(name).state, { release: RELEASE_BELOW_FLOOR, running: "" });
  }

  assert.equal((await fleet.run(plainFile(1, 2, 3))).failures, []);
  assert.equal(
    fleet.snapshot().machines.map(({ running }) => running),
    [release, release, release, ""],
  );
});

test("an upgrade restarts each member once, the leader last, and then makes the new settings", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3, 4));
  const { release } = fleet.machine("m1").state;
  downgrade(fleet);

  const changes = await converge(fleet, {
    ...plainFile(1, 2, 3, 4),
    memory_reserve: "320M",
    storage: "snapshots",
  });

  assert.equal(
    changes.filter((change) => !change.includes("install Flotilla")),
    [
      "m2: restart flotillad",
      "m3: restart flotillad",
      "m1: restart flotillad",
      "cluster: set memory_reserve to 320M",
    ],
  );
  assert.equal(
    fleet.snapshot().machines.map(({ running, starts }) => [running, starts]),
    [...Array(3).fill([release, 2]), ["", 0]],
  );
});

test("keys that are switched off or changed take effect too", async () => {
  const fleet = openFleet();
  await fleet.run(fullFile(1, 4));

  const edited = { ...fullFile(1, 4), earlyoom: false, private_network: false, transfer_rate: "unlimited" };
  assert.equal((await converge(fleet, edited)).sort(), [
    "cluster: set transfer_rate to unlimited",
    "m1: encrypt the traffic of synchronous volumes",
    "m1: stop earlyoom",
    "m4: encrypt the traffic of synchronous volumes",
    "m4: stop earlyoom",
  ]);
});

test("the loss limit ends when its key is deleted", async () => {
  const fleet = openFleet();
  await fleet.run({ ...plainFile(1), max_data_loss: "5min" });
  assert.equal(await converge(fleet, plainFile(1)), ["cluster: remove max_data_loss"]);
});

const withSnapshots = (name: string, options = "") => [
  {
    name: `${name}.service`,
    text: `[Unit]\nRequires=${name}-restore.service\n[Service]\nExecStart=/bin/x\n[X-Flotilla]\n${options}`,
  },
  {
    name: `${name}-restore.service`,
    text: `[Service]\nType=oneshot\nExecStart=/bin/x\n[X-Fleet]\nMachineOf=${name}.service\n[X-Flotilla]\nRestore=${name}.service\n`,
  },
];

test("an upgrade does not begin while a service relies on a loss limit that nobody has written", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));
  downgrade(fleet);

  const byTemplate =
    "# A certificate that is missing from the replica is simply issued again.\nMaxDataLoss=infinity\n";
  const units = [
    withSnapshots("db"),
    withSnapshots("own", "MaxDataLoss=1h\n"),
    withSnapshots("ingress", byTemplate),
  ];
  fleet.cluster.units.push(...units.flat().map((unit) => ({ ...unit, observed: [], reasons: [] })));

  const before = fleet.snapshot();
  for (const isDry of [true, false]) {
    const { failures, changes } = await fleet.run(plainFile(1, 2, 3), { isDry });
    assert.match(failures[0].message, /no limit is stated: db.service, ingress.service$/);
    assert.equal([changes, fleet.snapshot()], [[], before]);
  }

  const changes = await converge(fleet, { ...plainFile(1, 2, 3), max_data_loss: 0 });
  assert.is(changes.at(-1), "cluster: set max_data_loss to 0");
});

test("the restore of a snapshot without a loss limit goes on, and names the services that will wait", async () => {
  const state = { ...emptyState({ ttlMs: 30_000, graceMs: 2000 }), format: 18 };
  for (const unit of withSnapshots("db")) state.units.set(unit.name, unit);
  const restore = { cluster: "former", index: 1, term: 1, savedAt: new Date().toISOString(), state };

  const { failures, warnings } = await openFleet().run(plainFile(1), { isDry: true, restore });
  assert.equal(failures, []);
  assert.ok(warnings.some(({ message }) => message.endsWith("no limit is stated: db.service")));
});

test("a rotation replaces the mesh's keys on both sides", async () => {
  const fleet = openFleet();
  await fleet.run(fullFile(1, 4));

  await converge(fleet, fullFile(1, 4), ["mesh-keys"]);
  assert.match(fleet.machine("m1").state.mesh.runningConfig, "PublicKey = m4-key2");
  assert.match(fleet.machine("m4").state.mesh.runningConfig, "PublicKey = m1-key2");
});

test("the freeze hook follows the pool and synchronous volumes, of which a witness has neither", async () => {
  const withPool = openFleet();
  const machine = [listed(1), listed(2), listed(3, { witness: true })];
  await converge(withPool, { ...plainFile(), pool: { size: "2G" }, machine });
  assert.equal(
    machine.map(({ name }) => withPool.machine(name).state.hook !== ""),
    [true, true, false],
  );

  const changes = await converge(openFleet(), { ...plainFile(1), packages: ["drbd-utils"] });
  assert.ok(changes.includes("m1: add a freeze hook to qemu-guest-agent"));
});

test("only a real run loads the kernel modules of synchronous volumes", async () => {
  const fleet = openFleet();
  await fleet.run(fullFile(1));
  fleet.machine("m1").state.hasModules = false;

  assert.equal(await converge(fleet, fullFile(1)), []);
  assert.ok(fleet.machine("m1").state.hasModules);
});

test("the dry run of a restore does not assume the settings of a new cluster", async () => {
  const state = emptyState({ ttlMs: 30_000, graceMs: 2000 });
  const restore = { cluster: "former", index: 1, term: 1, savedAt: new Date().toISOString(), state };
  const file = { ...plainFile(1), transfer_rate: "unlimited" };

  const report = await openFleet().run(file, { isDry: true, restore });
  assert.equal(report.failures, []);
  assert.equal(
    changesOf(report).filter((change) => /Ms |transfer_rate/.test(change)),
    ["ttlMs 9000", "cluster: set transfer_rate to unlimited"],
  );
});

test("uninstall stops earlyoom, keeps the pool and the mesh, and says so first", async () => {
  const fleet = openFleet();
  await fleet.run(fullFile(1, 4));
  const before = fleet.snapshot();

  const dry = await fleet.run(fullFile(1, 4), { isUninstalling: true, isDry: true });
  assert.equal(fleet.snapshot(), before);
  assert.match(dry.warnings[0].message, "the mesh 10.77.0.0/16 stays");

  const real = await fleet.run(fullFile(1, 4), { isUninstalling: true });
  assert.equal([real.failures, changesOf(real).sort()], [[], changesOf(dry).sort()]);
  assert.equal(
    fleet.snapshot().machines,
    before.machines.map((state) => ({ ...state, running: "", release: "", earlyoom: "" })),
  );
});

/** The commands of each step, and what their failure must cause. */
const outcomes = {
  failures: [
    ...[
      "survey",
      "mesh survey",
      "mesh make-key",
      "mesh write",
      "mesh activate",
      "packages missing",
      "packages install",
    ],
    ...["pool plan", "pool apply", "private-network", "make-ssh-key", "unpack", "write", "write-keys"],
    ...["control-service enable", "flotillad identify"],
  ],
  warnings: ["engine survey", "guest-agent plan", "guest-agent apply", "earlyoom plan", "earlyoom apply"],
};

const problemsOf = (problems: Report["failures"]): string[] =>
  problems.map(({ about, message }) => `${about}: ${message.includes(INJECTED) ? INJECTED : message}`);

const setupOf = ({
  state: { packages, pool, hook, earlyoom, running, isEnabled, files, mesh, authorizedKeys },
}) => ({
  ...{ packages, pool, hook, earlyoom, running, isEnabled },
  files: Object.keys(files).sort(),
  peers: mesh.runningConfig.match(/PublicKey/g).length,
  keys: authorizedKeys.split("\n").sort(),
});

for (const [outcome, commands] of Object.entries(outcomes)) {
  for (const command of commands) {
    test(`if "${command}" fails on a new member, only that is reported, and a second run finishes`, async () => {
      const fleet = openFleet();
      await fleet.run(fullFile(1));
      fleet.machine("m2").failing = command;

      const report = await fleet.run(fullFile(1, 2, 4));
      assert.equal(problemsOf(report.failures), outcome === "failures" ? [`m2: ${INJECTED}`] : []);
      assert.ok(problemsOf(report[outcome]).includes(`m2: ${INJECTED}`));
      assert.ok(fleet.cluster.enrolled.has(fleet.machine("m4").id), "the other machine was held up");

      fleet.machine("m2").failing = undefined;
      assert.equal((await fleet.run(fullFile(1, 2, 4))).failures, []);
      assert.equal(setupOf(fleet.machine("m2")), setupOf(fleet.machine("m1")));
      assert.equal([fleet.cluster.members.size, fleet.cluster.enrolled.size], [2, 3]);
    });
  }
}

test("a new cluster is not founded without all of its members", async () => {
  for (const command of ["mesh make-key", "pool apply", "unpack"]) {
    const fleet = openFleet();
    fleet.machine("m2").failing = command;

    assert.equal(problemsOf((await fleet.run(fullFile(1, 2))).failures), [`m2: ${INJECTED}`]);
    assert.is(fleet.cluster.members.size, 0);

    fleet.machine("m2").failing = undefined;
    assert.equal((await fleet.run(fullFile(1, 2))).failures, []);
    assert.is(fleet.cluster.members.size, 2);
  }
});

test("a new cluster whose package of Node is too old is refused before it gets pools", async () => {
  const fleet = openFleet();
  fleet.machine("m2").node = "v18.0.0";

  const { failures } = await fleet.run({ ...fullFile(1, 2), packages: ["nodejs"] });
  assert.match(problemsOf(failures).join(), /^m2: bootstrap has no Node[^,]*$/);
  assert.equal(
    fleet.snapshot().machines.flatMap(({ pool, hook, earlyoom }) => pool + hook + earlyoom || []),
    [],
  );
});

test("a member whose packages have failed is not also blamed for its Node", async () => {
  const fleet = openFleet();
  Object.assign(fleet.machine("m1"), { node: "v18.0.0", failing: "packages install" });

  const { failures } = await fleet.run({ ...plainFile(1), packages: ["nodejs", "nosuch"] });
  assert.equal(problemsOf(failures), [`m1: ${INJECTED}`]);
});

test("a member that was reinstalled with its host key is refused with the way out, also by a dry run", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));

  const { id, state } = fleet.machine("m2");
  const { enrolled } = fleet.cluster;
  const former = "f".repeat(32);
  enrolled.set(former, { ...enrolled.get(id), id: former, member: state.member.id, status: "lost" });
  enrolled.delete(id);
  Object.assign(state, { member: undefined, logBytes: 0, running: "" });

  const lookFor = async ({ address }) => [{ kind: "machine", at: address }];
  for (const isDry of [true, false]) {
    const { failures } = await fleet.run(plainFile(1, 2, 3), { isDry, lookFor });
    assert.match(problemsOf(failures).join("\n"), /^m2: m2 answers this host.*$/);
    assert.match(failures[0].hint, `flotillactl machine remove ${former}`);
  }
});

test("a member that is lost during another's join is named", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1));
  fleet.machine("m2").failing = "true";
  fleet.machine("m3").failing = "flotillad identify";

  const { failures } = await fleet.run(plainFile(1, 2, 3));
  assert.equal(problemsOf(failures), [`m2: ${INJECTED}`, `m3: ${INJECTED}`]);
  assert.match(failures[1].hint, "m2 stopped answering meanwhile");
});

test("a package that no machine can install does not make the cluster look lost", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));
  const before = fleet.snapshot();

  for (const name of ["m1", "m2", "m3"]) {
    fleet.machine(name).failing = "packages install";
  }

  const { failures } = await fleet.run({ ...plainFile(1, 2, 3), packages: ["nosuch"] });
  assert.equal(
    problemsOf(failures).sort(),
    [1, 2, 3].map((number) => `m${number}: ${INJECTED}`),
  );
  assert.equal(fleet.snapshot(), before);
});

test("after a failed upgrade of one member, the others keep their release", async () => {
  const fleet = openFleet();
  await fleet.run(plainFile(1, 2, 3));
  downgrade(fleet);
  fleet.machine("m2").failing = "control-service restart";

  const { failures } = await fleet.run(plainFile(1, 2, 3));
  assert.equal(problemsOf(failures), [
    `m2: ${INJECTED}`,
    "m3: flotillad was not restarted, because the restart of m2 failed",
    "m1: flotillad was not restarted, because the restart of m2 failed",
  ]);
  assert.equal(
    fleet
      .snapshot()
      .machines.slice(0, 3)
      .map(({ release }) => release),
    Array(3).fill(FORMER_RELEASE),
  );

  fleet.machine("m2").failing = undefined;
  await converge(fleet, plainFile(1, 2, 3));
});

test.run();
