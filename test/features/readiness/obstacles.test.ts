import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Client, createClient } from "../../../src/api/client/client.ts";
import { askForStatus } from "../../../src/cli/commands/cluster.ts";
import { subjectsOf } from "../../../src/daemon/monitor/subjects.ts";
import { describeReady } from "../../../src/features/readiness/commands/report.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { type ServedCluster, served } from "../../api/served.ts";

const unit = "app.service";
const service = "[Service]\nExecStart=/bin/app\n";
const container = (version = 1) => `[X-Container]\nImage=app\n[Service]\nExecStart=/bin/run ${version}\n`;
const full = { "storage podman": "full" };
const noProgram = { "program /bin/app": "missing" };

let cluster: ServedCluster;
let client: Client;

/** By machine, the answers other than "found". Null: the machine does not respond. */
let defects = {};
let inspections = 0;

async function open(...machines) {
  cluster = await served(machines);
  client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });
  defects = {};
  inspections = 0;

  for (const [id, { link }] of Object.entries(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions) => {
      inspections++;
      if (defects[id] === null) return undefined;

      const answers = new Map(questions.map((one) => [one, defects[id]?.[one] ?? "found"]));
      return { problems: new Map(), startMs: new Map(), answers };
    };
  }
}

test.after.each(() => cluster.end());

const outcomeOf = (request) =>
  request.then(
    () => "accepted",
    ({ message, hint }) => `${message}; ${hint}`,
  );

const blocked = async () =>
  (await askForStatus(client)).findings.filter(({ kind }) => kind === "failover-blocked");

const units = [{ name: unit, text: container(3) }];

const operations = {
  release: () => client.submit({ units, replace: true }),
  "dry run": () =>
    client.call("POST /v1/dry-run", { body: { units, requests: [{ action: "submit", names: [unit] }] } }),
  rollout: () => client.call("POST /v1/rollouts", { body: { units } }),
  restart: () => client.restart({ names: [unit] }),
  "restart of a requirement": () => client.restart({ names: ["base.service"] }),
  "rolling restart": () => client.call("POST /v1/rollouts", { body: { restart: [unit] } }),
  rollback: () => client.call("POST /v1/rollouts", { body: { rollback: [{ name: unit }] } }),
  move: async () =>
    (await Promise.all([cluster.requests.move(unit, "m2", crypto.randomUUID()), cluster.pass(1_000)]))[0],
};

for (const [name, operate] of Object.entries(operations)) {
  test(`a ${name} stops nothing while the disk is full, and works afterwards`, async () => {
    await open("m1", "m2");
    for (const version of [1, 2]) {
      await cluster.start({
        "base.service": service,
        [unit]: `${container(version)}[Unit]\nRequires=base.service\n`,
      });
      await cluster.pass(15_000);
    }

    defects = { m1: full, m2: full };
    const before = structuredClone(cluster.replica.state.placements);
    assert.match(await outcomeOf(operate()), /^app.service could not start .* is full; free some space/);
    assert.equal(cluster.replica.state.placements, before);

    defects = {};
    assert.is(await outcomeOf(operate()), "accepted");
  });
}

test("only a certain failure of a running unit is refused", async () => {
  await open("m1");

  const doubtful = {
    "prepared.service": `${service}ExecStartPre=/bin/install\n`,
    "ordered.service": `${service}[Unit]\nWants=install.service\n`,
    "skipped.service": `${service}[Unit]\nConditionPathExists=/bin/app\n`,
    "preceded.service": service,
    "setup.service":
      "[Unit]\nBefore=preceded.service\n[Service]\nExecStart=/bin/install\n[X-Fleet]\nGlobal=yes\n",
    "failed.service": service,
  };

  await cluster.start({ ...doubtful, [unit]: service });
  cluster.machines.m1.become("failed.service", "failed");
  defects = { m1: { ...noProgram, "space /run": "0" } };
  assert.is(await outcomeOf(client.restart({ names: Object.keys(doubtful) })), "accepted");
  assert.match(await outcomeOf(operations.restart()), /app.service is missing.*flotillactl move app.service/);

  defects = { m1: null };
  assert.is(await outcomeOf(operations.restart()), "accepted");
});

test("a standby is a machine on which the service can start", async () => {
  await open("m1", "m2", "m3");
  defects = { m2: noProgram };
  await cluster.start({ [unit]: `${service}[X-Flotilla]\nData=/var/lib/app\nDataStandby=yes\n` });
  await cluster.pass(5_000);
  assert.is(cluster.replica.state.newestData.get(unit).copy.machine, "m3");
});

test("a failover prefers a machine on which the service can start, but takes any", async () => {
  await open("m1", "m2", "m3");
  await cluster.start({ [unit]: container() });
  defects = { m2: full };
  await cluster.pass(90_000);
  assert.equal(await blocked(), []);

  for (const next of ["m3", "m2"]) {
    cluster.cutOff(cluster.home(unit));
    await cluster.pass(20_000);
    assert.is(cluster.home(unit), next);
  }
});

test("the advice about a machine ends when the service has left it", async () => {
  await open("m1", "m2");
  await cluster.start({ [unit]: `${service}[X-Flotilla]\nExclusive=yes\nFailoverDelay=infinity\n` });
  await cluster.pass(120_000);
  assert.match((await blocked())[0].detail, "confirm-dead m1");

  await operations.move();
  assert.is(cluster.home(unit), "m2");
  assert.equal(await blocked(), []);
});

test("an obstacle that lasts is one warning, which ends with it", async () => {
  await open("m1", "m2");
  await cluster.start({
    [unit]: container(),
    "side.service": `${container()}[X-Fleet]\nMachineOf=${unit}\n`,
  });

  const view = { units: (await client.units()).units, machines: [] };
  const isResolved = () => subjectsOf(view, cluster.leader.view, 0).isKnownGood(unit, "failover-blocked");
  assert.not(isResolved(), "before the leader's first check");

  await cluster.pass(20_000);
  defects = { m2: full };
  inspections = 0;
  await cluster.pass(130_000);
  assert.is(inspections, 4);
  assert.equal([await blocked(), isResolved()], [[], false]);

  await cluster.pass(60_000);
  const { problems, findings, isHealthy } = await askForStatus(client);
  assert.match(problems.join(), /^app.service would not survive the loss of its machine: on .* is full$/);
  assert.equal([findings.map(({ severity }) => severity), isHealthy], [["warning"], true]);
  assert.match((await cluster.ask("GET", "/metrics")).text, /kind="failover-blocked".* 1\n/);

  defects = { m2: null };
  await cluster.pass(40_000);
  assert.is((await blocked()).length, 1);

  defects = {};
  await cluster.pass(40_000);
  assert.equal([await blocked(), isResolved()], [[], true]);
});

test("a lack of targets is a warning, unless the service has chosen it", async () => {
  await open("m1", "m2");
  await cluster.pass(20_000);

  const port = (number) => `${service}[X-Flotilla]\nPort=http:${number}\n`;
  await cluster.start({ "pinned.service": `${port(80)}[X-Fleet]\nMachineID=m2\n` });
  await cluster.start({ [unit]: port(80), "web@1.service": port(81), "web@2.service": port(81) });
  await cluster.pass(80_000);

  assert.equal(
    (await blocked()).map((one) => one.unit),
    [unit],
  );
});

test("a single machine is not checked", async () => {
  await open("m1");
  await cluster.start({ [unit]: container() });
  await cluster.pass(90_000);
  assert.equal([await blocked(), inspections], [[], 0]);
});

test("a report that fails does not begin with a promise", async () => {
  await open("m1", "m2");
  await cluster.start({ [unit]: service });

  const answer = await client.call("GET /v1/ready", { query: {} });
  for (const failure of [
    { problems: [{ kind: "member-disk-full", severity: "critical", summary: "full" }] },
    { lateBackups: [{ unit, by: "save.service", at: null }] },
    { badBackups: [{ unit, problem: "damaged" }] },
    { machines: [{ ...answer.machines[0], stops: ["elsewhere.service"] }] },
  ]) {
    assert.match(describeReady({ ...answer, ...failure }, 0)[0], /^Not ready for the loss of /);
  }
});

test.run();
