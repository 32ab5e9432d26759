import { test } from "uvu";
import * as assert from "uvu/assert";
import { cachedUnitView } from "../../../../src/api/views/unit-cache.ts";
import { lead } from "../../../../src/core/leader/leader.ts";
import { silentLog } from "../../../../src/util/log.ts";
import { leading } from "../../../core/leader/leading.ts";
import { fakeMachine } from "../../../core/leader/link.ts";

const web = (version: number) => `[Service]\nExecStart=/bin/web ${version}\n[X-Flotilla]\nExclusive=yes\n`;
const name = "web.service";

async function scene() {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [name]: web(1) });

  const home = cluster.machines[cluster.home(name) ?? ""]!;

  /** What starts with these contents fails a moment later. */
  const breakOn = (text: string) => {
    const { start } = home.link;
    home.link.start = async (unit) => {
      const result = await start(unit);
      if (home.files.get(`/run/systemd/system/${unit}`)?.includes(text)) {
        cluster.clock.after(100, () => home.become(unit, "failed"));
      }

      return result;
    };
  };

  const record = () => cluster.replica.state.units.get(name);

  const kinds = () =>
    cluster.replica.state.events.filter(({ unit }) => unit === name).map(({ kind }) => kind);

  return { ...cluster, machine: home, breakOn, record, kinds };
}

test("new contents that run are kept, after a moment in which they are on trial", async () => {
  const { requests, record, kinds, pass, home, machine } = await scene();
  const before = home(name);
  machine.done.length = 0;
  await requests.submit([{ name, text: web(2) }], { desired: "launched", replace: true }, "k2");
  await pass(900);
  assert.is(record()?.trial?.former.text, web(1));

  await pass(500);
  assert.is(record()?.trial, undefined);
  assert.is(record()?.text, web(2));
  assert.is(kinds().at(-1), "kept");
  assert.is(home(name), before);
  assert.is(machine.done.filter((step) => step === `start ${name}`).length, 1);
});

test("what does not start gets its former contents back where it is, with one more start", async () => {
  const { start, record, kinds, pass, home, machine, breakOn, machines } = await scene();
  const before = home(name);
  breakOn("web 2");
  machine.done.length = 0;
  await start({ [name]: web(2) });
  await pass(1000);
  assert.is(record()?.text, web(1));
  assert.match(
    record()?.undone?.reason ?? "",
    /web.service failed on .*: systemd reports load=loaded, active=failed, sub=failed/,
  );
  assert.equal(record()?.undone?.cause, { unit: name, failedOn: before });
  assert.is(kinds().at(-1), "went-back");
  assert.is(home(name), before);
  assert.is(machine.active.get(name), "active");
  assert.is(machine.files.get(`/run/systemd/system/${name}`), web(1));
  assert.is(machine.done.filter((step) => step === `start ${name}`).length, 2);

  const other = Object.values(machines).find((one) => one !== machine);
  assert.is(other?.done.includes(`start ${name}`), false);
});

test("a failed revision with AutoRollback=no stays", async () => {
  const { start, record, pass, breakOn } = await scene();
  breakOn("web 2");
  await start({ [name]: `${web(2)}AutoRollback=no\n` });
  await pass(1000);
  assert.match(record()?.text ?? "", "web 2");
  assert.equal([record()?.trial, record()?.undone], [undefined, undefined]);
});

test("a rollback waits for a process with data that is still starting", async () => {
  const { start, requests, record, pass, breakOn, machine } = await scene();

  const db = (version: number) =>
    `[Service]\nType=notify\nStateDirectory=db\nExecStart=/bin/db ${version}\n[X-Fleet]\nMachineOf=${name}\n`;

  await start({ "db.service": db(1) });
  breakOn("web 2");

  const units = [
    { name, text: web(2) },
    { name: "db.service", text: db(2) },
  ];
  await requests.submit(units, { desired: "launched", replace: true }, "k2");
  await pass(50);
  machine.become("db.service", "activating");
  await pass(20_000);
  assert.is(record()?.text, web(2));

  machine.become("db.service", "active");
  await pass(5_000);
  assert.is(record()?.text, web(1));
});

test("a release whose new job fails, perhaps half-way, is rolled back only on request", async () => {
  for (const more of ["", "AutoRollback=yes\n"]) {
    const { start, record, pass, machine } = await scene();
    const { start: startUnit } = machine.link;
    machine.link.start = async (unit) => {
      if (unit !== "migrate.service") return startUnit(unit);
      machine.become(unit, "failed");
      return "failed";
    };

    await start({
      "migrate.service": `[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/migrate\n[X-Fleet]\nMachineOf=${name}\n`,
      [name]: `${web(2)}After=migrate.service\n${more}`,
    });

    await pass(5_000);
    if (more === "") {
      assert.is(record()?.migratedBy, "migrate.service");
      continue;
    }

    assert.is(record()?.text, web(1));
    assert.match(record()?.undone?.reason ?? "", "migrate.service failed");
    assert.is(machine.active.get(name), "active");
  }
});

test("what says HealthCheck= has to become healthy, and goes back when it is unhealthy", async () => {
  const checked = (version: number) =>
    `${web(version)}HealthCheck=tcp:80\nHealthInterval=1s\nHealthStartPeriod=5s\nOnUnhealthy=restart\n`;

  const { start, requests, record, machine, pass, kinds } = await scene();
  await start({ [name]: checked(1) });
  await pass(3_000);

  const replace = (version: number) =>
    requests.submit([{ name, text: checked(version) }], { desired: undefined, replace: true }, `v${version}`);

  await replace(2);
  await pass(1_500);
  assert.is(record()?.text, checked(2));
  assert.is(record()?.trial, undefined, "it is healthy at once");

  machine.sick.set("80", { kind: "bad", reason: "nobody listens" });
  await replace(3);
  await pass(4_000);
  assert.ok(record()?.trial, "it may still be starting");

  await pass(8_000);
  assert.is(record()?.text, checked(2));
  assert.match(record()?.undone?.reason ?? "", /web.service is unhealthy on .*: nobody listens/);
  assert.is(kinds().filter((kind) => kind === "went-back").length, 1);
});

test("the first instance with a new definition runs for 5 s, so that a late crash is rolled back", async () => {
  const { start, requests, pass, replica, machines, home } = await leading("m1", "m2");
  await start({ "web@1.service": web(1), "web@2.service": web(1) });

  const replace = (name, version) =>
    requests.submit([{ name, text: web(version) }], { desired: undefined, replace: true }, name + version);

  const record = (name) => replica.state.units.get(name);
  await replace("web@1.service", 2);
  await pass(3_000);
  machines[home("web@1.service")].become("web@1.service", "failed");
  await pass(1_000);
  assert.is(record("web@1.service").text, web(1));

  await replace("web@1.service", 3);
  await pass(5_500);
  assert.is(record("web@1.service").trial, undefined);

  await replace("web@2.service", 3);
  await pass(1_500);
  assert.is(record("web@2.service").trial, undefined, "the next instance needs only a second");
});

test("MinHealthyTime= sets how long a new revision must run", async () => {
  const { requests, record, pass } = await scene();
  const text = `${web(2)}MinHealthyTime=20s\n`;
  await requests.submit([{ name, text }], { desired: undefined, replace: true }, "slow");
  await pass(19_000);
  assert.ok(record().trial);

  await pass(2_000);
  assert.equal([record().trial, record().text], [undefined, text]);
});

test("the next leader goes on with a trial that it finds", async () => {
  const { start, leader, pass, record, replica, consensus, clock, machine } = await scene();
  const started = start({ [name]: web(2) });
  await pass(50);
  leader.end();
  await started;
  assert.ok(record()?.trial, "nobody has judged it");

  const found = ["m1", "m2"].map((id) => fakeMachine(id));
  const home = found.find(({ link }) => link.inventory.machineId === machine.link.inventory.machineId)!;
  for (const key of ["files", "started", "active"] as const) {
    for (const [unit, value] of machine[key]) (home[key] as Map<string, unknown>).set(unit, value);
  }

  for (const { active } of found) active.set("flotilla-lease.target", "active");
  const gates = home.link.inventory.gates as Map<string, number>;
  for (const [unit, generation] of machine.link.inventory.gates) gates.set(unit, generation);
  Object.assign(home.link.inventory, { isLeaseActive: true });
  home.active.set(name, "failed");

  const next = lead({
    ...{ consensus, replica, epoch: 2, clock, random: () => 0.5, log: silentLog, clockRatePpm: 1500 },
    connect: async ({ id }: { id: string }) =>
      found.find(({ link }) => link.inventory.machineId === id)!.link,
    reach: async () => ({}) as never,
    operate: () => Promise.reject(new Error("no device")),
  });

  await pass(3000);
  assert.is(record()?.text, web(1));
  assert.is(home.active.get(name), "active");
  next.end();
});

test("what no machine takes goes back, and so does what loses its machine", async () => {
  const { start, record, requests, pass, machines, home } = await scene();
  await start({ [name]: `${web(2)}[X-Fleet]\nMachineMetadata=disk=ssd\n` });
  await pass(2_000);
  assert.is(record()?.text, web(1));

  await requests.submit([{ name, text: web(3) }], { desired: "launched", replace: true }, "k3");
  await pass(100);
  for (const { link } of Object.values(machines)) link.close();
  await pass(30_000);
  assert.is(home(name), undefined);
  assert.is(record()?.text, web(1));
  assert.match(record()?.undone?.reason, "became unreachable");
});

test("a global unit is not taken to run while nobody reaches a machine that should have it", async () => {
  const { start, requests, pass, machines, replica } = await scene();
  const agent = (version: number) => `[Service]\nExecStart=/bin/agent ${version}\n[X-Fleet]\nGlobal=true\n`;
  await start({ "agent.service": agent(1) });

  const given = [{ name: "agent.service", text: agent(2) }];
  await requests.submit(given, { desired: "launched", replace: true }, "k2");
  await pass(10);
  for (const { link } of Object.values(machines)) link.close();
  await pass(1_500);
  assert.ok(replica.state.units.get("agent.service")?.trial);

  await pass(10_000);
  assert.is(replica.state.units.get("agent.service")?.text, agent(1));
});

test("units of one request pass, or go back, together", async () => {
  const { start, replica, pass, breakOn, home } = await scene();
  await start({ "other.service": web(1), [name]: web(1) });
  await start({ [name]: web(5), "other.service": web(3) });
  await pass(500);
  breakOn("web 2");
  await start({ "other.service": web(4), [name]: web(2) });
  await pass(2000);
  assert.ok(home("other.service"));
  assert.is(replica.state.units.get("other.service")?.text, web(3));
  assert.is(replica.state.units.get(name)?.text, web(5));
});

test("contents that replace failing ones are tried against the last that ran", async () => {
  const { requests, record, pass, breakOn } = await scene();
  breakOn("web 2");
  await requests.submit([{ name, text: web(2) }], { desired: undefined, replace: true }, "k2");
  await pass(150);
  await requests.submit([{ name, text: web(22) }], { desired: undefined, replace: true }, "k3");
  await pass(2000);
  assert.is(record()?.text, web(1));

  await requests.submit([{ name, text: web(3) }], { desired: undefined, replace: true }, "k5");
  assert.ok(record()?.trial);

  await requests.submit([{ name, text: web(1) }], { desired: undefined, replace: true }, "k4");
  assert.is(record()?.trial, undefined, "the former contents need no trial");
});

test("a stop ends the trial; so does a destroy, and a unit that was down has none", async () => {
  const { start, requests, record, pass, breakOn, replica } = await scene();
  breakOn("web 2");
  await requests.submit([{ name, text: web(2) }], { desired: "launched", replace: true }, "k2");
  await requests.desire([name], "loaded", "k3");
  await pass(2000);
  assert.is(record()?.text, web(2));
  assert.is(record()?.trial, undefined);

  await start({ [name]: web(3) });
  assert.is(record()?.trial, undefined, "it did not run");

  await pass(1000);
  await requests.submit([{ name, text: web(2) }], { desired: "launched", replace: true }, "k5");
  await requests.destroy([name], "k6");
  await pass(2000);
  assert.is(replica.state.units.has(name), false);
});

test("a unit that is started again is asked for no more about what was undone", async () => {
  for (const again of ["desire", "submit"] as const) {
    const { start, requests, record, pass, breakOn, leader } = await scene();
    breakOn("web 2");
    await start({ [name]: web(2) });
    await pass(2000);
    assert.ok(record()?.undone);
    assert.ok(cachedUnitView(leader, name)?.undone);

    if (again === "desire") await requests.desire([name], "launched", "k9");
    else await requests.submit([{ name, text: web(1) }], { desired: "launched", replace: false }, "k9");

    assert.is(record()?.undone, undefined, again);
    assert.is(cachedUnitView(leader, name)?.undone, undefined, again);
  }
});

test("a mount that gets another volume does not go back: nothing would attach the former one any more", async () => {
  const { start, machines, pass, replica, home } = await leading("m1");

  const mount = (volume: string) =>
    `[Mount]\nWhat=/run/flotilla-volumes/${volume}\nType=ext4\n[X-Flotilla]\nDriver=loop\nVolume=${volume}\n`;

  await start({ "mnt-db.mount": mount("one") });
  await pass(3_000);
  assert.is(home("flotilla-attach@one.service"), "m1");

  machines["m1"]!.results.set("start mnt-db.mount", "dependency");
  await start({ "mnt-db.mount": mount("two") });
  await pass(20_000);
  machines["m1"]!.results.clear();
  await pass(60_000);

  const { units } = replica.state;
  assert.equal([...units.keys()].sort(), ["flotilla-attach@two.service", "mnt-db.mount"]);
  assert.is(units.get("mnt-db.mount")?.text, mount("two"));
  assert.is(machines["m1"]!.active.get("mnt-db.mount"), "active");
});

test("a failed release is kept only if a job that it waits for has changed and completed", async () => {
  const job = (version) => ({
    "migrate.service": `[Service]\nType=oneshot\nExecStart=/bin/migrate ${version}\n`,
  });
  for (const [jobVersion, more, expected] of [
    [2, "", 2],
    [1, "", 1],
    [2, "AutoRollback=yes\n", 1],
  ] as const) {
    const { start, record, pass, breakOn, machines, home } = await scene();
    for (const version of [1, 2]) {
      if (version <= jobVersion) await start(job(version));
      machines[home("migrate.service")].become("migrate.service", "inactive");
      await pass(3_000);
      breakOn("web 2");
      await start({ [name]: `${web(version)}After=migrate.service\n${more}` });
      await pass(10_000);
    }

    assert.match(record().text, `web ${expected}`);
  }
});

test("a failed release is kept if it has a new program, and its data may have changed", async () => {
  const unit = (lines) => `[Service]\nStateDirectory=web\n${lines}\n[X-Flotilla]\nExclusive=yes\n`;
  const container = (words) => `ExecStart=/usr/bin/podman run ${words}`;
  const unknown = () => Promise.reject(new Error("no answer"));

  for (const [before, after, hasChanged, isKept] of [
    ["ExecStart=/bin/a", "ExecStart=/bin/broken", async () => true, true],
    ["ExecStart=/bin/a", "ExecStart=/bin/broken", unknown, true],
    ["ExecStart=/bin/a", "ExecStart=/bin/broken", async () => false, false],
    ["ExecStart=/bin/a", "ExecStart=/bin/a\nEnvironment=A=broken", unknown, false],
    ["ExecStart=/bin/a", "ExecStart=/bin/broken\n[X-Flotilla]\nAutoRollback=yes", unknown, false],
    [container("app:1"), container("app:broken"), async () => true, true],
    [container("app:1"), container("--env A=broken app:1"), unknown, false],
  ] as const) {
    const { start, record, pass, breakOn, machine } = await scene();
    await start({ [name]: unit(before) });
    await pass(5_000);

    machine.link.hasChangedData = hasChanged;
    breakOn("broken");
    await start({ [name]: unit(after) });
    await pass(10_000);
    assert.equal(
      [record().text, record().migratedBy],
      isKept ? [unit(after), name] : [unit(before), undefined],
    );
  }
});

test.run();
