import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { leading } from "../leading.ts";
import { holdStop } from "../link.ts";

const on = (machine: string, more = "") =>
  `[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineID=${machine}\n[X-Flotilla]\n${more}`;

test("a unit is started once what it comes after is active on another machine, and says what it waits for", async () => {
  const { start, machines, pass, leader, requests } = await leading("m1", "m2");
  await start({ "app.service": on("m1", "After=db.service\n") });

  const pending = () => viewUnit(leader, "app.service")?.pending;
  assert.is(pending(), "after db.service, which does not exist in the cluster");

  await requests.submit(
    [{ name: "db.service", text: on("m2") }],
    { desired: "loaded", replace: false },
    "db",
  );

  await pass(1_000);
  assert.is(pending(), "after db.service, which has not been started");
  assert.is(viewUnit(leader, "app.service")?.startsAfter, "db.service");
  assert.is.not(machines["m1"]?.active.get("app.service"), "active");

  await requests.desire(["db.service"], "launched", "go");
  await pass(1_000);
  assert.is(machines["m1"]?.active.get("app.service"), "active");
  assert.is(pending(), null);
});

test("units that are stopped together stop in the reverse order", async () => {
  const { start, machines, pass, requests } = await leading("m1", "m2");
  await start({ "app.service": on("m1", "After=db.service\n"), "db.service": on("m2") });

  const release = holdStop(machines["m1"]!, "app.service");
  await requests.desire(["db.service", "app.service"], "loaded", "stop");
  await pass(2_000);
  assert.is(machines["m2"]?.active.get("db.service"), "active");

  release();
  await pass(1_000);
  assert.is(machines["m1"]?.active.get("app.service"), "inactive");
  assert.is(machines["m2"]?.active.get("db.service"), "inactive");
});

for (const [what, text] of [
  ["[X-Flotilla] After= on another machine", on("m1", "After=db.service\n")],
  ["systemd's After= on the same one", `[Unit]\nAfter=db.service\n${on("m2")}`],
] as const) {
  test(`units that are destroyed, or stopped, in one request stop in the reverse order of ${what}`, async () => {
    for (const verb of ["destroy", "stop"] as const) {
      const { start, machines, pass, requests, home, replica } = await leading("m1", "m2");
      await start({ "app.service": text, "db.service": on("m2") });

      const release = holdStop(machines[home("app.service") ?? ""]!, "app.service");
      const names = ["db.service", "app.service"];
      await (verb === "destroy" ? requests.destroy(names, "k") : requests.desire(names, "loaded", "k"));
      await pass(2_000);
      assert.is(machines["m2"]?.active.get("db.service"), "active", verb);

      release();
      await pass(1_000);
      assert.is(machines["m2"]?.active.get("db.service"), "inactive", verb);
      assert.is(replica.state.placements.size, verb === "destroy" ? 0 : 2);
    }
  });
}

test("units that move together stop in the reverse order", async () => {
  const { start, machines, pass, requests, home } = await leading("m1", "m2");
  const group = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";
  const member = `[Unit]\nRequires=shop.service\nAfter=shop.service\n${group}`;
  await start({ "shop.service": group, "db.service": member, "app.service": `${member}After=db.service\n` });

  const [from, to] = home("db.service") === "m1" ? ["m1", "m2"] : ["m2", "m1"];
  const statesOn = (id: string) => ["shop", "db"].map((name) => machines[id].active.get(`${name}.service`));
  const release = holdStop(machines[from], "app.service");
  const moved = requests.move("db.service", to, "move");

  await pass(3_000);
  assert.equal(statesOn(from), ["active", "active"]);

  release();
  await Promise.all([moved, pass(20_000)]);
  assert.equal(statesOn(to), ["active", "active"]);
});

const globalUnit = (more = "") =>
  `[Service]\nExecStart=/bin/x\n[X-Fleet]\nGlobal=true\n[X-Flotilla]\n${more}`;

for (const verb of ["stop", "destroy"] as const) {
  test(`${verb}: what a global unit comes after stops when all copies of that have`, async () => {
    const { start, machines, pass, requests } = await leading("m1", "m2");
    await start({ "db.service": on("m2") });
    await start({ "agent.service": globalUnit("After=db.service\n") });
    assert.is(machines["m1"]?.active.get("agent.service"), "active");

    const release = holdStop(machines["m1"]!, "agent.service");
    const names = ["db.service", "agent.service"];
    await (verb === "stop" ? requests.desire(names, "loaded", "k") : requests.destroy(names, "k"));
    await pass(2_000);
    assert.is(machines["m2"]?.active.get("agent.service"), "inactive");
    assert.is(machines["m2"]?.active.get("db.service"), "active");

    release();
    await pass(1_000);
    assert.is(machines["m2"]?.active.get("db.service"), "inactive");
  });
}

test("systemd's own order holds on one machine: a copy elsewhere is not waited for", async () => {
  const { start, machines, pass, requests, home } = await leading("m1", "m2");
  const exporter = `[Unit]\nAfter=app.service\n${globalUnit()}`;
  await start({ "exporter.service": exporter, "app.service": on("m1") });

  const release = holdStop(machines["m2"]!, "exporter.service");
  await requests.desire(["app.service", "exporter.service"], "loaded", "stop");
  await pass(2_000);
  assert.is(machines[home("app.service") ?? ""]?.active.get("app.service"), "inactive");
  release();
});

test("a copy of a global unit stops after what comes after it on its machine", async () => {
  const { start, machines, pass, requests } = await leading("m1", "m2");
  await start({ "net.service": globalUnit() });
  await start({ "app.service": on("m1", "After=net.service\n") });

  const release = holdStop(machines["m1"]!, "app.service");
  await requests.desire(["net.service", "app.service"], "loaded", "stop");
  await pass(2_000);
  assert.is(machines["m1"]?.active.get("net.service"), "active");
  assert.is(machines["m2"]?.active.get("net.service"), "inactive");

  release();
  await pass(1_000);
  assert.is(machines["m1"]?.active.get("net.service"), "inactive");
});

test("nobody waits for a unit that was never started, and runs because another one needs it", async () => {
  const { start, machines, pass, requests } = await leading("m1", "m2");
  await start({ "db.service": on("m2") });

  const app = { name: "app.service", text: on("m1", "After=db.service\n") };
  await requests.submit([app], { desired: "loaded", replace: false }, "app");
  await start({ "web.service": `[Unit]\nRequires=app.service\nAfter=app.service\n${on("m1")}` });
  machines["m1"]?.become("app.service", "active"); // As systemd does along with web.service.
  await requests.desire(["db.service"], "loaded", "stop");
  await pass(1_000);
  assert.is(machines["m2"]?.active.get("db.service"), "inactive");
});

test("two that come after each other by systemd's order do not wait for each other", async () => {
  const { start, machines, pass, requests } = await leading("m1");
  const after = (unit: string) => `[Unit]\nAfter=${unit}\n${on("m1")}`;
  await start({ "a.service": after("b.service"), "b.service": after("a.service") });
  await requests.destroy(["a.service", "b.service"], "k");
  await pass(1_000);
  for (const unit of ["a.service", "b.service"]) assert.is(machines["m1"]?.active.get(unit), "inactive");
});

test("what is stopped alone does not wait for what goes on", async () => {
  const { start, machines, pass, requests } = await leading("m1", "m2");
  await start({ "app.service": on("m1", "After=db.service\n"), "db.service": on("m2") });
  await requests.desire(["db.service"], "loaded", "stop");
  await pass(1_000);
  assert.is(machines["m2"]?.active.get("db.service"), "inactive");
  assert.is(machines["m1"]?.active.get("app.service"), "active");
});

test("a oneshot that is done counts", async () => {
  const { start, machines } = await leading("m1", "m2");
  const once = on("m2").replace("[Service]", "[Service]\nType=oneshot");
  await start({ "app.service": on("m1", "After=once.service\n"), "once.service": once });
  machines["m2"]?.become("once.service", "inactive");
  assert.is(machines["m1"]?.active.get("app.service"), "active");
});

test("a global oneshot counts where its copy is done", async () => {
  const { start, machines } = await leading("m1", "m2");
  await start({ "prep.service": globalUnit().replace("[Service]", "[Service]\nType=oneshot") });
  machines["m1"]?.become("prep.service", "inactive");
  await start({ "app.service": on("m1", "After=prep.service\n") });
  assert.is(machines["m1"]?.active.get("app.service"), "active");
});

test("a target waits for nothing that it only wants, where that is not on its machine", async () => {
  const { start, machines } = await leading("m1", "m2");
  await start({ "app.service": on("m2") });
  await start({ "site.target": "[Unit]\nWants=app.service\n[X-Fleet]\nGlobal=true\n" });
  for (const id of ["m1", "m2"]) assert.is(machines[id]?.active.get("site.target"), "active", id);
});

test("a circle is refused with its path", async () => {
  const { requests } = await leading("m1");
  const units = [
    { name: "a.service", text: on("m1", "After=b.service\n") },
    { name: "b.service", text: on("m1", "After=a.service\n") },
  ];

  const error = await requests.submit(units, { desired: undefined, replace: false }, "k").catch((e) => e);
  assert.is(error.code, "after-circle");
  assert.is(error.message, "After= forms a cycle: a.service -> b.service -> a.service");
});

test.run();
