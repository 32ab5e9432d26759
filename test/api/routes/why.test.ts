import { test } from "uvu";
import * as assert from "uvu/assert";
import { whyAnswer } from "../../../src/api/contract/why.ts";
import { explain } from "../../../src/cli/status/why-report.ts";
import { type ServedCluster, served } from "../served.ts";

const service = "[Service]\nExecStart=/bin/x\n";

/** The sentences about a unit before its last events. */
async function told(cluster: ServedCluster, unit: string, journal: readonly string[] = []): Promise<string> {
  const { json } = await cluster.ask("GET", `/v1/units/${unit}/why`);
  const lines = explain(whyAnswer.parse(json), journal, cluster.clock.wall());
  return lines.slice(0, lines.indexOf("What happened last:")).join("\n");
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
    `all.service is global: it is loaded on every machine that fits and runs on none now.
    flotillactl status all.service
Why not elsewhere:
  m1, m2, m3: MachineMetadata=: all.service requires disk=ssd

db.service runs on m1/192.0.2.49, where it has been for 2 min (active, active).
    flotillactl status db.service
Of the machines that could take it, m1/192.0.2.49 had the fewest units.
    flotillactl history db.service
It is always on one machine with mnt-db.mount.
m2/192.0.2.50, m3/192.0.2.51 could take it, too; nothing that runs moves without a cause.
    flotillactl move db.service 192.0.2.50

here.service runs on m2/192.0.2.50, where it has been for 2 min (active, active).
    flotillactl status here.service
No machine but m2/192.0.2.50 can take it now.
    flotillactl history here.service
Why not elsewhere:
  m1, m3: MachineID=: here.service requires machine m2

late.service is inactive on m3/192.0.2.51, where it has been for 2 min (inactive, dead).
    flotillactl status late.service
Pending: after none.service, which is not placed on any machine.
Of the machines that could take it, m3/192.0.2.51 had the fewest units.
    flotillactl history late.service
m1/192.0.2.49, m2/192.0.2.50 could take it, too; nothing that runs moves without a cause.
    flotillactl move late.service 192.0.2.49

none.service should run, and is on no machine.
No machine takes it:
  m1, m2, m3: MachineMetadata=: none.service requires disk=ssd

idle.service is on no machine, because nobody has started it.
    flotillactl start idle.service
m1/192.0.2.49, m2/192.0.2.50, m3/192.0.2.51 could take it.`,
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
Its last words there:
    | no such file
    flotillactl journal web.service
It left m1/192.0.2.49 because somebody moved it.
    flotillactl history web.service
m1/192.0.2.49 could take it, too; nothing that runs moves without a cause.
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
    (await told(cluster, "web.service")).replace(/bound in [\d.]+ s/, "bound in N s"),
    `Nobody knows whether web.service runs: m1/192.0.2.49 cannot be reached. If that is off, say so, and it need not wait.
    flotillactl machine confirm-dead 192.0.2.49
Pending: takeover from 192.0.2.49: lease bound in N s.
Of the machines that could take it, m1/192.0.2.49 had the fewest units.
    flotillactl history web.service
m2/192.0.2.50 could take it, too; nothing that runs moves without a cause.`,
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
  assert.not.match(text, /confirm-dead|without a cause/);
});

test.run();
