import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Leader } from "../../../../src/core/leader/leader.ts";
import { createRequests } from "../../../../src/core/leader/requests/requests.ts";
import { releaseVolume } from "../../../../src/features/volumes/requests.ts";
import { testCluster } from "../../cluster/state.ts";
import { leading } from "../leading.ts";
import { testContext } from "../test-context.ts";

const inTurn = (work) => work();

function requests() {
  const context = testContext(testCluster("m1"));
  const leader = { ...context, controllers: new Map(), inTurn };
  const { submit } = createRequests(leader as unknown as Leader);

  return (name: string, text: string) =>
    submit([{ name, text }], { desired: undefined, replace: false }, "key").then(
      ([unit]) => unit?.outcome,
      (error) => error.code,
    );
}

test("the machine's own services cannot be submitted", async () => {
  const submit = requests();
  const own = [
    "flotillad.service",
    "ssh.service",
    "sshd@.service",
    "dbus.socket",
    "systemd-logind.service",
    "getty@tty1.service",
  ];

  for (const name of own) {
    assert.is(await submit(name, "[Unit]\nDescription=x\n"), "unit-name-reserved", name);
  }

  assert.is(await submit("sshd-exporter.service", "[Service]\nExecStart=/bin/x\n"), "created");
});

test("the name of a package's active unit is refused, unless the unit cannot run there", async () => {
  const { requests, machines } = await leading("m1", "m2");
  machines.m2.link.findPackagedUnits = async (names) => names.filter((name) => name === "cron.service");

  const submit = (more) =>
    requests.submit(
      [{ name: "cron.service", text: `[Service]\nExecStart=/bin/x\n${more}` }],
      { replace: true },
      more,
    );

  const error = await submit("").catch((error) => error);
  assert.equal([error.code, error.at], ["unit-name-reserved", "cron.service"]);
  assert.match(error.hint, "systemctl disable --now cron.service");
  assert.is((await submit("[X-Fleet]\nMachineID=m1\n"))[0].outcome, "created");
});

test("what guards the lease cannot be submitted, and nothing may live in its slice", async () => {
  const submit = requests();
  for (const name of ["flotilla-lease.target", "flotilla-guard@a.service", "flotilla.slice"]) {
    assert.is(await submit(name, "[Unit]\nDescription=x\n"), "unit-name-reserved", name);
  }

  for (const slice of [
    "Slice=flotilla-x.slice",
    "Slice=\\\nflotilla.slice",
    "Slice=flotilla-%H.slice \\\n",
  ]) {
    assert.is(await submit("x.service", `[Service]\n ${slice}\n`), "unit-name-reserved");
  }

  assert.is(await submit("flotillad-x.service", "[Service]\nExecStart=/bin/x\nSlice=x.slice\n"), "created");
});

test("what attaches a volume may be named along with its mount, as a pattern does, and not alone", async () => {
  const { requests, replica, start } = await leading("m1");
  const driven = "[X-Flotilla]\nDriver=loop\nVolume=db\n";
  await start({ "mnt-db.mount": `[Mount]\nWhat=/run/flotilla-volumes/db\nWhere=/mnt/db\n${driven}` });

  const part = "flotilla-attach@db.service";
  const alone = await requests.desire([part], "loaded", "alone").catch((error) => error);
  assert.is(alone.code, "volume-part");

  await requests.desire([...replica.state.units.keys()], "loaded", "all");
  assert.equal(
    [part, "mnt-db.mount"].map((name) => replica.state.units.get(name)?.desired),
    ["loaded", "loaded"],
  );
});

test("new comments are taken, and what runs goes on; a new command starts it anew", async () => {
  const { requests, replica, start } = await leading("m1");
  const text = "[Service]\nExecStart=/bin/x\n";
  await start({ "a.service": text });

  const generation = () => replica.state.placements.get("a.service")?.generation;
  const first = generation();

  const replace = async (fresh: string) => {
    const how = { desired: "launched" as const, replace: true };
    const [unit] = await requests.submit([{ name: "a.service", text: fresh }], how, crypto.randomUUID());
    return unit?.outcome;
  };

  assert.is(await replace(`# why it is there\n${text}`), "replaced");
  assert.match(replica.state.units.get("a.service")?.text ?? "", "# why");
  assert.is(generation(), first);
  assert.is(await replace(text.replace("/x", "/y")), "replaced");
  assert.is.not(generation(), first);
});

test("a submit that would tie units on different machines together is refused, and changes nothing", async () => {
  const { requests, replica, start } = await leading("m1", "m2");
  const service = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";
  await start({ "a.service": service, "b.service": service });

  const before = JSON.stringify([...replica.state.units, ...replica.state.placements]);
  assert.is.not(
    replica.state.placements.get("a.service")?.machine,
    replica.state.placements.get("b.service")?.machine,
  );

  const tied = { name: "a.service", text: `[Unit]\nRequires=b.service\n${service}` };
  const refused = await requests
    .submit([tied], { desired: "launched", replace: true }, "tie")
    .catch((error) => error);
  assert.is(refused.code, "group-split");
  assert.is(JSON.stringify([...replica.state.units, ...replica.state.placements]), before);
});

test("a placement that is under way counts for what a submit would tie together", async () => {
  const { requests, leader, home, start } = await leading("m1", "m2");
  const service = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";
  await start({ "a.service": service });
  await requests.submit([{ name: "b.service", text: service }], { desired: undefined, replace: true }, "b");
  leader.view.expect("b.service", home("a.service") === "m1" ? "m2" : "m1");

  const tied = { name: "a.service", text: `[Unit]\nRequires=b.service\n${service}` };
  const refused = await requests
    .submit([tied], { desired: "launched", replace: true }, "tie")
    .catch((error) => error);
  assert.is(refused.code, "group-split");
});

test("MachineOf= in a circle is an error that shows the circle, also when its last part comes later", async () => {
  const submit = requests();
  const follow = (peer: string) => `[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineOf=${peer}\n`;
  assert.is(await submit("a.service", follow("a.service")), "machine-of-circle");
  assert.is(await submit("a.service", follow("b.service")), "created");
  assert.is(await submit("b.service", follow("c.service")), "created");
  assert.is(await submit("c.service", follow("a.service")), "machine-of-circle");
  assert.is(await submit("c.service", "[Service]\nExecStart=/bin/x\n"), "created");
});

test("what nobody can put on a machine is refused, with the reason", async () => {
  const submit = requests();
  for (const name of ["dev-sda.device", "x.scope", "x.busname", "x.snapshot", "x.container", "x.volume"]) {
    assert.is(await submit(name, "[Unit]\nDescription=x\n"), "unit-type-unplaceable", name);
  }
});

test("an exclusive unit that runs outside its cgroup is taken, with the line that would mend it", async () => {
  const context = testContext(testCluster("m1"));
  const leader = { ...context, controllers: new Map(), inTurn };
  const { submit } = createRequests(leader as unknown as Leader);

  const warningsOf = async (exclusive: string) => {
    const text = `[Service]\nExecStart=docker run nginx\n[X-Flotilla]\nExclusive=${exclusive}\n`;
    const [unit] = await submit([{ name: "x.service", text }], { desired: undefined, replace: true }, "key");
    return unit?.warnings;
  };

  assert.equal(await warningsOf("no"), []);
  const [warning] = (await warningsOf("yes")) ?? [];
  assert.is(warning?.line, 2);
  assert.match(warning?.message ?? "", "without --name");
  assert.match(
    warning?.message ?? "",
    "use this instead: ExecStart=docker run --cgroup-parent=flotilla.slice nginx",
  );
});

test("a warning names the drop-in that it is about, and the line there", async () => {
  const context = testContext(testCluster("m1"));
  const leader = { ...context, controllers: new Map(), inTurn };
  const { submit } = createRequests(leader as unknown as Leader);
  const text = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";
  const dropIn = "# why\n[Service]\nExecStart=\nExecStart=docker run nginx\n";
  const files = [{ kind: "drop-in" as const, name: "10-docker.conf", text: dropIn }];

  const [unit] = await submit(
    [{ name: "x.service", text, files }],
    { desired: undefined, replace: true },
    "key",
  );

  const [warning] = unit?.warnings ?? [];
  assert.is(warning?.dropIn, "x.service.d/10-docker.conf");
  assert.is(warning?.line, 4);
});

test("who has a volume is listened for also where its driver names machines by address", async () => {
  const unit = "flotilla-attach@db.service";
  const cluster = testCluster("m1", "m2");
  cluster.submit({ [unit]: "[Service]\n" });

  const { propose, view } = testContext(cluster);
  const units = [{ unit, exclusive: true, resources: [] }];
  await propose({ kind: "place", machine: "m2", bootId: "boot-of-m2", units, reason: "" });

  const owner = cluster.state.machines.get("m1")!.address;
  const problem = { code: "volume-held", message: "", owner };
  await propose({ kind: "volume-step", volume: "db", unit, machine: "m2", what: "not attached", problem });

  const signOfLife = async (id: string) => (id === "m1" ? "b can reach the machine" : undefined);
  const context = createRequests({ view, propose, signOfLife, inTurn } as unknown as Leader);
  const refused = await releaseVolume(context, "db", owner, "ann", "release").catch((error) => error);
  assert.is(refused?.code, "machine-alive");
});

test("a person's word that a machine is off is about the boot that the person saw", async () => {
  const context = testContext(testCluster("m1"));
  await context.propose({ kind: "machine-up", machine: "m1", bootId: "b2" });
  await context.propose({ kind: "suspect", machine: "m1", reason: "silence" });

  const takeoverInMs = () => 1000;
  const leader = {
    view: context.view,
    propose: context.propose,
    signOfLife: async () => undefined,
    takeoverInMs,
    inTurn,
  };

  const { confirmDead } = createRequests(leader as unknown as Leader);
  const late = await confirmDead("m1", "b1", "ann", "late").catch((error) => error);
  assert.is(late.code, "machine-alive");
  assert.match(late.message, "the machine has rebooted since its state was read");

  await confirmDead("m1", "b2", "ann", "in time");
  assert.is(context.view.state.machines.get("m1")?.status, "lost");
});

test.run();
