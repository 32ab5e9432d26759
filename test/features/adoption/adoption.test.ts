import * as assert from "uvu/assert";
import type { PackagedCopy } from "../../../src/features/adoption/scripts/hooks.ts";
import { workspaceSuite } from "../../cli/workspace.ts";

const test = workspaceSuite("adoption");
const text = "[Service]\nExecStart=/usr/sbin/broker\n";
const directory = { "d/broker.service.d/cluster.conf": "[X-Flotilla]\nExclusive=yes\n" };

const copy = (more: Partial<PackagedCopy> = {}): PackagedCopy => ({
  ...{ name: "broker.service", text, package: "broker-server", isRunning: false, isEnabled: false },
  ...{ dropIns: [], settings: {}, companions: [], ...more },
});

/** Gives each machine its packages. Returns the calls of block.sh and hand-back.sh. */
function install(cluster, packages: Record<"m1" | "m2", PackagedCopy[]>): string[] {
  const calls: string[] = [];
  for (const [id, copies] of Object.entries(packages)) {
    const { link } = cluster.machines[id];
    const runs = (name: string) => copies.some((one) => one.name === name && one.isRunning);

    link.readPackagedUnits = async (names) => copies.filter(({ name }) => names.includes(name));
    link.findPackagedUnits = async (names) => names.filter(runs);
    link.lookAhead = async (_mounts, _units, questions) => ({
      ...{ problems: new Map(), startMs: new Map() },
      answers: new Map(questions.map((one) => [one, runs(one.replace("runs ", "")) ? "present" : "found"])),
    });

    link.blockPackagedUnits = async (verb, names) => {
      calls.push([id, verb, ...names].join(" "));
      return [];
    };

    link.handBack = async (args) => {
      calls.push([id, ...args].join(" "));
      const isStaged = calls.some((call) => call.startsWith(`${id} stage`));
      return args[0] === "find" && isStaged ? args.slice(1) : [];
    };
  }

  return calls;
}

test("a running service needs consent, stays on its machine, and is blocked on all", async ({
  cluster,
  write,
  run,
  units,
}) => {
  const calls = install(cluster, { m1: [copy({ isEnabled: true })], m2: [copy({ isRunning: true })] });
  write(directory);

  assert.match(await run(7, "diff d"), /adopt +broker.service: .* runs on m2.* and is enabled on m1/);
  assert.match(await run(1, "apply d --yes"), "use --adopt");
  assert.equal([units.size, calls.filter((call) => call.includes("broker"))], [0, []]);

  await run(0, "apply d --adopt");
  assert.is(cluster.replica.state.placements.get("broker.service").machine, "m2");
  for (const call of ["m2 add broker.service", "m1 only broker.service"])
    assert.ok(calls.includes(call), call);
});

test("a unit that was only submitted leaves the original alone, and still needs consent", async ({
  cluster,
  write,
  run,
  remove,
}) => {
  const calls = install(cluster, { m1: [copy({ isRunning: true })], m2: [copy()] });
  write({ ...directory, "d/flotilla.toml": 'submit = ["broker"]' });
  await run(0, "apply d");
  assert.not.match(calls.join(), "broker");

  remove("d/flotilla.toml");
  assert.match(await run(1, "apply d"), "use --adopt");
  await run(0, "apply d --adopt");
  assert.is(cluster.replica.state.placements.get("broker.service").machine, "m1");
});

test("a new machine is refused while it runs an adopted service", async ({ cluster, write, run }) => {
  install(cluster, { m1: [copy()], m2: [copy()] });
  write(directory);
  await run(0, "apply d");

  const { address, port, user, hostKey, ...rest } = {
    ...cluster.replica.state.machines.get("m1"),
    address: "192.0.2.99",
  };
  Object.assign(cluster.machineRequests, {
    enrolment: async (body) => ({ ...rest, ...body, id: "m3" }),
    readPackagedUnits: async () => [copy({ isRunning: true })],
  });

  const { text } = await cluster.ask("POST", "/v1/machines", {
    body: { address, port, user, hostKey, metadata: {} },
  });
  assert.match(text, "the machine runs broker.service", text);
  assert.not(cluster.replica.state.machines.has("m3"));
});

test("an update is released once every machine has it", async ({ cluster, write, run, units }) => {
  const updated = copy({ text: `${text}Restart=always\n` });
  install(cluster, { m1: [copy()], m2: [updated] });
  write(directory);
  assert.match(
    await run(1, "apply d"),
    /different copies of broker.service: one on m1.*; one on m2.*broker-server/s,
  );

  install(cluster, { m1: [copy()], m2: [copy()] });
  await run(0, "apply d");

  install(cluster, { m1: [copy()], m2: [updated] });
  assert.match(await run(0, "apply d"), /1 unchanged.*different copies.*keeps its present one/s);

  install(cluster, { m1: [updated], m2: [updated] });
  assert.match(await run(7, "apply d --dry-run"), "+Restart=always");
  await run(0, "apply d");
  assert.match(units.get("broker.service").text, "Restart=always");
});

test("a missing package, an alias and an unreadable machine are refused", async ({ cluster, write, run }) => {
  write(directory);
  install(cluster, { m1: [], m2: [] });
  assert.match(await run(1, "apply d"), "no package provides one");

  install(cluster, { m1: [copy({ aliasOf: "real.service" })], m2: [] });
  assert.match(await run(1, "apply d"), "rename the directory to real.service.d");

  install(cluster, { m1: [copy()], m2: [] });
  assert.match(await run(1, "apply d"), /may run on m2.*add "broker-server" to packages in cluster.toml/s);

  write({ "d/broker.service.d/pin.conf": "[X-Fleet]\nMachineID=m1\n" });
  await run(7, "apply d --dry-run");

  cluster.machines.m2.link.readPackagedUnits = () => Promise.reject(new Error("no answer"));
  assert.match(
    await run(null, "apply d --adopt"),
    /cannot tell whether broker.service runs on m2.*no answer/,
  );
});

test("a package's drop-in becomes a part of the unit, and the administrator's has to be moved", async ({
  cluster,
  write,
  run,
  units,
}) => {
  const vendor = {
    path: "/usr/lib/systemd/system/broker.service.d/vendor.conf",
    text: "[Service]\nUser=broker\n",
  };
  const own = { path: "/etc/systemd/system/broker.service.d/override.conf", text: "[Service]\nNice=5\n" };
  install(cluster, { m1: [copy({ dropIns: [vendor, own] })], m2: [copy({ dropIns: [vendor] })] });
  write(directory);
  const refusal = /override.conf on m1.*copy them into broker.service.d.*then delete them/s;
  assert.match(await run(1, "apply d"), refusal);

  write({ "d/broker.service.d/override.conf": own.text });
  assert.match(await run(1, "apply d"), refusal);
  assert.is(units.size, 0);

  install(cluster, { m1: [copy({ dropIns: [vendor] })], m2: [copy({ dropIns: [vendor] })] });
  await run(0, "apply d");
  assert.equal(
    units.get("broker.service").files.map(({ name }) => name),
    ["cluster.conf", "override.conf", "vendor.conf"],
  );
});

test("configuration that would not follow the service is refused if it runs", async ({
  cluster,
  write,
  run,
}) => {
  const settings = { "/etc/broker/same": "1", "/etc/broker/edited": "2" };
  const original = copy({ settings: { ...settings, "/etc/broker/edited.dpkg-dist": "3" } });
  install(cluster, {
    m1: [original],
    m2: [copy({ settings: { ...settings, "/etc/broker/edited": "3", "/etc/broker/conf.d/a": "4" } })],
  });

  write({
    "d/broker.service.d/cluster.conf": "[X-Flotilla]\nFile=conf.d:/etc/broker/conf.d\n",
    "d/conf.d/a": "a",
  });
  assert.match(await run(7, "apply d --dry-run"), "differs between the machines in /etc/broker/edited; ");

  original.isRunning = true;
  assert.match(await run(1, "apply d --adopt"), "differs between the machines in /etc/broker/edited; ");
});

test("only apply adopts an exported unit", async ({ cluster, write, run, units }) => {
  install(cluster, { m1: [copy()], m2: [copy()] });
  write(directory);
  await run(0, "apply d");
  await run(0, "export e");
  await run(0, "start e/broker-service/broker.service");
  await run(0, "destroy broker");

  install(cluster, { m1: [copy({ isRunning: true })], m2: [copy()] });
  for (const verb of ["submit", "start"])
    assert.match(await run(1, `${verb} e/broker-service/broker.service`), "flotillactl apply");
  assert.match(await run(1, "apply e"), "use --adopt");
  assert.is(units.size, 0);
});

test("a socket comes along, stays when it is no longer in use, and leaves with its service", async ({
  cluster,
  write,
  run,
  units,
}) => {
  const socket = copy({ name: "broker.socket", text: "[Socket]\nListenStream=1883\n" });
  install(cluster, { m1: [copy({ companions: ["broker.socket"] }), socket], m2: [copy(), socket] });
  write(directory);
  await run(0, "apply d");
  assert.is(units.get("broker.socket").desired, "launched");

  const calls = install(cluster, { m1: [copy(), socket], m2: [copy(), socket] });
  assert.match(await run(0, "apply d --prune --dry-run"), "2 unchanged");

  await run(0, "destroy --keep-running broker");
  assert.is(units.size, 0);
  assert.match(calls.join("\n"), /check .*stage loaded:broker.service launched:broker.socket.*install/s);
});

test("what an interrupted hand-back has left on another machine is not started", async ({
  cluster,
  write,
  run,
}) => {
  write({ "d/a.service": `${text}[X-Fleet]\nMachineID=m1\n` });
  await run(0, "apply d");

  const [staged, installed] = [new Set(["m2"]), [] as string[]];
  for (const [id, { link }] of Object.entries<{ link }>(cluster.machines)) {
    link.handBack = async ([verb]) => {
      if (verb === "stage") staged.add(id);
      if (verb === "discard") staged.delete(id);
      if (verb === "install") installed.push(id);
      return verb === "find" && staged.has(id) ? ["a.service"] : [];
    };
  }

  await run(0, "destroy --keep-running a");
  assert.equal(installed, ["m1"]);
});

test("a service that cannot be handed back runs on in the cluster", async ({
  cluster,
  write,
  run,
  units,
}) => {
  write({
    "d/a.service": text,
    "d/b.service": `${text}[X-Fleet]\nMachineOf=a.service\n`,
    "d/everywhere.service": `${text}[X-Fleet]\nGlobal=true\n`,
  });

  await run(0, "apply d");
  assert.match(await run(1, "destroy --keep-running everywhere"), "it is a global unit");
  assert.match(await run(1, "destroy --keep-running a"), "b.service must run together with a.service");
  assert.match(await run(1, "destroy --keep-running other"), "no such unit: other.service");

  for (const { link } of Object.values<{ link }>(cluster.machines)) {
    link.handBack = async ([verb]) => (verb === "stage" ? Promise.reject(new Error("the disk is full")) : []);
  }

  assert.match(await run(null, "destroy --keep-running a b"), /starts again.*the disk is full/s);
  assert.equal([units.get("a.service").desired, units.get("b.service").desired], ["launched", "launched"]);
});

test("a running service is not adopted onto another machine", async ({ cluster, write, run, units }) => {
  install(cluster, { m1: [copy({ isRunning: true })], m2: [copy()] });
  write({ "e/peer.service": `${text}[X-Fleet]\nMachineID=m2\n` });
  await run(0, "apply e");

  for (const line of ["MachineID=m2", "MachineOf=peer.service"]) {
    write({ "d/broker.service.d/cluster.conf": `[X-Fleet]\n${line}\n` });
    assert.match(await run(1, "apply d --adopt"), /runs on m1.*where the cluster could not run it/);
    assert.not(units.has("broker.service"));
  }

  write({ "d/broker.service.d/cluster.conf": "[X-Fleet]\nMachineID=m1\n" });
  await run(0, "apply d --adopt");
});

for (const [id, verb, outcome] of [
  ["m1", "undo", "runs again on m2"],
  ["m1", "find", "runs again on m2"],
  ["m1", "install", "runs again on m2"],
  ["m2", "install", "is down on m2"],
] as const) {
  test(`if ${id} fails at "${verb}" in an undo, the original ${outcome}`, async ({ cluster, write, run }) => {
    const original = copy({ isRunning: true });
    install(cluster, { m1: [copy()], m2: [original] });
    const staged = new Set<string>();

    for (const [machine, { link, become }] of Object.entries<{ link; become }>(cluster.machines)) {
      link.start = async (unit) => {
        original.isRunning = false;
        become(unit, "failed");
        return "failed";
      };

      link.handBack = async ([step]) => {
        if (machine === id && step === verb) throw new Error("the connection is lost");
        if (step === "undo") staged.add(machine);
        if (step === "install" && machine === "m2") original.isRunning = true;
        return step === "find" && staged.has(machine) ? ["broker.service"] : [];
      };
    }

    write({ "d/broker.service.d/cluster.conf": "[X-Fleet]\nMachineID=m2\n" });
    assert.match(await run(1, "apply d --adopt"), `package's broker.service ${outcome}`);
  });
}

test("an enabled service runs again without waiting for its socket", async ({
  cluster,
  write,
  run,
  units,
}) => {
  const socket = copy({ name: "broker.socket", text: "[Socket]\nListenStream=1883\n" });
  const service = copy({ companions: ["broker.socket"], isRunning: true, isEnabled: true });
  install(cluster, { m1: [service, socket], m2: [copy(), socket] });
  write(directory);
  await run(0, "apply d --adopt");
  assert.is(units.get("broker.service").desired, "launched");
  assert.match(await run(0, "apply d --dry-run"), "2 unchanged");
});

test.run();
