import { test } from "uvu";
import * as assert from "uvu/assert";
import { explain } from "../../../../src/features/readiness/commands/explanation.ts";
import { whyAnswer } from "../../../../src/features/readiness/routes/why.ts";
import { type ServedCluster, served } from "../../../api/served.ts";

const service = "[Service]\nExecStart=/bin/x\n";

/** The sentences about a unit before its last events. */
async function told(cluster: ServedCluster, unit: string, journal: readonly string[] = []): Promise<string> {
  const { json } = await cluster.ask("GET", `/v1/units/${unit}/why`);
  const answer = whyAnswer.parse(json);

  const explainWith = (change: object) =>
    explain(
      { ...answer, stays: answer.stays.map((entry) => ({ ...entry, ...change })) },
      journal,
      cluster.clock.wall(),
    );

  const lines = explainWith({});
  assert.equal(explainWith({ reason: "reworded" }), lines);
  assert.equal(
    explainWith({ basis: undefined, wasMovedManually: undefined }),
    lines,
    "as from release 0.6.0",
  );

  return lines.slice(0, lines.indexOf("Recent events:")).join("\n");
}

test("each unit is explained in sentences, with the commands to go on", async () => {
  const cluster = await served(["m1", "m2", "m3"]);
  await cluster.start({
    "all.service": `${service}[X-Fleet]\nGlobal=yes\nMachineMetadata=disk=ssd\n`,
    "db.service": `[Unit]\nRequiresMountsFor=/mnt/db\n${service}`,
    "here.service": `${service}[X-Fleet]\nMachineID=m2\n`,
    "late.service": `${service}[X-Flotilla]\nAfter=none.service\n`,
    "mnt-db.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/db\n",
    "none.service": `${service}[X-Fleet]\nMachineMetadata=disk=ssd\n`,
  });

  await cluster.ask("POST", "/v1/units", { body: { units: [{ name: "idle.service", text: service }] } });
  await cluster.pass(120_000);

  const all = await Promise.all(
    ["all", "db", "here", "late", "none", "idle"].map((name) => told(cluster, `${name}.service`)),
  );
  assert.is(
    all.join("\n\n"),
    `all.service is global: it is loaded on every eligible machine and is not running on any.
    flotillactl status all.service
Machines that are not eligible:
  m1, m2, m3: MachineMetadata=: all.service requires disk=ssd

db.service is running on m1/192.0.2.49, where it has been for 2 min (active, active).
    flotillactl status db.service
m1/192.0.2.49 had the fewest units of all eligible machines.
    flotillactl history db.service
It always runs on the same machine as mnt-db.mount.
Other eligible machines: m2/192.0.2.50, m3/192.0.2.51. Running units are not rebalanced automatically.
    flotillactl move db.service 192.0.2.50

here.service is running on m2/192.0.2.50, where it has been for 2 min (active, active).
    flotillactl status here.service
m2/192.0.2.50 is currently the only eligible machine.
    flotillactl history here.service
Machines that are not eligible:
  m1, m3: MachineID=: here.service requires machine m2

late.service is inactive on m3/192.0.2.51, where it has been for 2 min (inactive, dead).
    flotillactl status late.service
Pending: after none.service, which is not placed on any machine.
m3/192.0.2.51 had the fewest units of all eligible machines.
    flotillactl history late.service
Other eligible machines: m1/192.0.2.49, m2/192.0.2.50. Running units are not rebalanced automatically.
    flotillactl move late.service 192.0.2.49

none.service should be running, but is not scheduled on any machine.
No machine is eligible:
  m1, m2, m3: MachineMetadata=: none.service requires disk=ssd

idle.service is not scheduled, because it has not been started.
    flotillactl start idle.service
Eligible machines: m1/192.0.2.49, m2/192.0.2.50, m3/192.0.2.51.`,
  );

  await cluster.end();
});

test("a unit that fails shows the end of its journal, and one that was moved where it came from", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "web.service": service });
  await cluster.ask("POST", "/v1/move", { body: { name: "web.service" } });
  await cluster.pass(20_000);
  cluster.machines[cluster.home("web.service") ?? ""]?.become("web.service", "failed");

  assert.is(
    await told(cluster, "web.service", ["no such file"]),
    `web.service has failed on m2/192.0.2.50, where it has been for 20 s (failed, failed).
    flotillactl status web.service
Recent log entries:
    | no such file
    flotillactl logs web.service
It left m1/192.0.2.49 because it was moved manually.
    flotillactl history web.service
Other eligible machines: m1/192.0.2.49. Running units are not rebalanced automatically.
    flotillactl move web.service 192.0.2.49`,
  );

  await cluster.end();
});

test("while its machine is away, the sentences say what can be done", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "web.service": `${service}[X-Flotilla]\nExclusive=yes\n` });
  cluster.cutOff("m1");
  await cluster.pass(100);

  assert.is(
    (await told(cluster, "web.service")).replace(/expires in [\d.]+ s/, "expires in N s"),
    `The state of web.service is unknown: m1/192.0.2.49 is unreachable. If the machine is powered off, confirm this to fail over without waiting.
    flotillactl machine confirm-dead 192.0.2.49
Pending: failover from 192.0.2.49: lease expires in N s.
m1/192.0.2.49 had the fewest units of all eligible machines.
    flotillactl history web.service
Other eligible machines: m2/192.0.2.50. Running units are not rebalanced automatically.`,
  );
  assert.is((await cluster.ask("GET", "/v1/units/web/why")).json.error.code, "unit-not-found");
  await cluster.end();
});

test("a machine that is up but unusable is not called unreachable", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "web.service": "[Service]\nExecStart=/bin/x\n" });

  const { json } = await cluster.ask("GET", "/v1/units/web.service/why");
  await cluster.end();
  json.unit.observed[0].active = "unknown";

  const text = explain({ ...json, machineProblem: "/run is full" }, [], 0).join("\n");
  assert.match(text, "is up, but cannot be used: /run is full");
  assert.not.match(text, /confirm-dead|not rebalanced/);
});

test("the job of a timer is not said never to have started", async () => {
  const cluster = await served(["m1"]);
  await cluster.ask("POST", "/v1/units", { body: { units: [{ name: "job.service", text: service }] } });
  await cluster.start({ "job.timer": "[Timer]\nOnCalendar=daily\n" });
  assert.match(await told(cluster, "job.service"), /^job.service is loaded on .*, and is not running\.$/m);
  await cluster.end();
});

test("a taken port is the reason for a waiting unit, and a shared one is pointed out", async () => {
  const cluster = await served(["m1"]);
  const withPort = (port: number) => `${service}[X-Flotilla]\nPort=http:${port}\n`;
  await cluster.start({ "a.service": withPort(80), "b.service": withPort(81), "c.service": withPort(80) });
  assert.match(await told(cluster, "c.service"), "m1: Port=: c.service needs port 80, which a.service uses");

  // Release 0.5.0 accepted this.
  const units = [{ name: "b.service", text: withPort(80), hash: "" }];
  await cluster.leader.propose({ kind: "submit", units, replace: true, again: [], wereGlobal: [] });
  assert.match(await told(cluster, "b.service"), /It shares a port with a.service \(port 80 on \S+\)\./);
  await cluster.end();
});

test.run();
