import { test } from "uvu";
import * as assert from "uvu/assert";
import { describeReady, lostIn } from "../../../../src/features/readiness/commands/report.ts";
import { readyAnswer } from "../../../../src/features/readiness/routes/contract.ts";
import { served } from "../../../api/served.ts";

const service = "[Service]\nExecStart=/bin/x\n";

/** What people are told of a cluster with these units. */
async function told(
  units: Readonly<Record<string, string>>,
  path = "/v1/ready",
  machines = ["m1", "m2", "m3"],
) {
  const cluster = await served(machines);
  for (const { link } of Object.values(cluster.machines)) {
    Object.defineProperty(link, "reading", {
      get: () => ({ machineCs: 0, receivedAtMs: cluster.clock.now() }),
    });
  }

  await cluster.start(units);
  await cluster.pass(2_000);

  const before = cluster.replica.snapshot();
  const { json } = await cluster.ask("GET", path);
  assert.is(cluster.replica.snapshot(), before);

  const answer = readyAnswer.parse(json);
  await cluster.end();
  return { answer, text: describeReady(answer, cluster.clock.wall()).join("\n") };
}

test("when every service survives, the first line says so", async () => {
  const { answer, text } = await told({ "a.service": service, "b.service": service });
  assert.is(lostIn(answer).size, 0);
  assert.is(
    text,
    `All 2 services would survive the loss of any one machine

m1/192.0.2.49: its units would fail over after about 5 s
  to m3/192.0.2.51: a.service

m2/192.0.2.50: its units would fail over after about 5 s
  to m3/192.0.2.51: b.service

No service is affected by the loss of m3/192.0.2.51`,
  );
});

test("what does not survive is named, with the scheduler's reasons and the data that are lost", async () => {
  const { text } = await told({
    "all.service": `${service}[X-Fleet]\nGlobal=yes\n`,
    "mnt-db.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/db\n[X-Flotilla]\nAccess=local\n",
    "db.service": `[Unit]\nRequiresMountsFor=/mnt/db\n${service}`,
    "here.service": `${service}[X-Fleet]\nMachineID=m2\n`,
    "none.service": `${service}[X-Fleet]\nMachineMetadata=disk=ssd\n`,
    "own.service": `${service}StateDirectory=own\n`,
  });
  assert.is(
    text,
    `4 of 4 services would not survive the loss of any one machine: db.service with mnt-db.mount, here.service, own.service, none.service
none.service is not running on any machine; run flotillactl why none.service
  m1, m2, m3: MachineMetadata=: none.service requires disk=ssd

m1/192.0.2.49: its units would stay down
  no failover target: db.service with mnt-db.mount
    m2, m3: Access=: mnt-db.mount has local data on machine m1 (192.0.2.49); to start without the data, destroy the unit and submit it again

m2/192.0.2.50: its units would stay down
  no failover target: here.service
    m1, m3: MachineID=: here.service requires machine m2

m3/192.0.2.51: its units would stay down
  no failover target: own.service
    m1, m2: MaxDataLoss=: own.service keeps /var/lib/own only on machine m3 (192.0.2.51), and can start only there; if it is gone for good, run: flotillactl data accept-loss own.service; to make the data follow the service, add Data=/var/lib/own and DataStandby=yes to [X-Flotilla] (in a database template, set standby=yes), or put them on a mount unit of the cluster (RequiresMountsFor=/var/lib/own in [Unit]); if they are disposable, add MaxDataLoss=infinity to [X-Flotilla]`,
  );
});

test("a job with state is predicted to wait for its machine, although it has no files yet", async () => {
  const cluster = await served(["m1", "m2"]);
  for (const { link } of Object.values(cluster.machines)) {
    link.lookAhead = async (_mounts, _units, questions = []) => ({
      answers: new Map(questions.map((one) => [one, one.startsWith("files ") ? "empty" : "found"])),
    });
  }

  const job = { name: "job.service", text: `${service}Type=oneshot\nStateDirectory=job\n` };
  await cluster.requests.submit([job], { desired: "loaded", replace: false }, "job");
  await cluster.start({ "job.timer": "[Timer]\nOnCalendar=daily\n" });
  await cluster.pass(15_000);

  const { json } = await cluster.ask("GET", "/v1/ready");
  const text = describeReady(readyAnswer.parse(json), 0).join("\n");
  assert.is(cluster.replica.state.newestData.size, 0);

  cluster.cutOff(cluster.home("job.timer"));
  await cluster.pass(60_000);
  assert.is(cluster.home("job.timer"), undefined);
  await cluster.end();
  assert.match(text, /no failover target: job.service with job.timer\n.*keeps \/var\/lib\/job only on/);
});

test("what fails already does not survive, though another machine would take it", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({
    "all.service": `${service}[X-Fleet]\nGlobal=yes\n`,
    "broken.service": service,
    "fine.service": service,
    "left.service": `${service}[X-Flotilla]\nOnFailure=stay\n`,
  });

  const ask = async () => {
    const answer = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
    return { lost: [...lostIn(answer)], text: describeReady(answer, 0).join("\n"), answer };
  };

  assert.equal((await ask()).lost, []);
  const fail = (unit: string, machine = "") => cluster.machines[machine]?.become(unit, "failed");
  fail("all.service", "m2");
  for (const unit of ["broken.service", "left.service"]) fail(unit, cluster.home(unit));
  await cluster.pass(2_000);
  assert.is(cluster.replica.state.rests.get("left.service")?.kind, "given-up");

  const { lost, text, answer } = await ask();
  assert.equal(lost.sort(), ["all.service", "broken.service", "left.service"]);

  const groups = answer.machines.flatMap((machine) => machine.groups);
  assert.is(groups.find(({ units }) => units.includes("broken.service"))?.survives, false);
  assert.match(text, /^3 of 4 services would not survive the loss of any one machine/);
  assert.match(
    text,
    /\nbroken\.service is failing; run flotillactl why broken\.service\n {2}m\d\S*: the unit failed\n/,
  );
  assert.match(
    text,
    /\nall\.service is failing; run flotillactl why all\.service\n {2}m2\S*: the unit failed\n/,
  );
  assert.match(text, /\nleft\.service is failing; .*\n {2}m\d\S*: the unit failed and has OnFailure=stay\n/);
  await cluster.end();
});

test("machines are asked whether they could make the mounts that they would get", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({
    "mnt-db.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/mnt/db\n",
    "db.service": `[Unit]\nRequiresMountsFor=/mnt/db\n${service}`,
  });

  const ask = async (query = "") => {
    const { json } = await cluster.ask("GET", `/v1/ready${query}`);
    const answer = readyAnswer.parse(json);
    return { lost: lostIn(answer).size, text: describeReady(answer, 0).join("\n") };
  };

  assert.is((await ask()).lost, 0);
  cluster.machines["m2"]?.unmountable.set("mnt-db.mount", "/dev/sdb is missing");

  const { lost, text } = await ask();
  assert.is(lost, 1);
  assert.match(text, /\n {4}cannot mount mnt-db\.mount on m2\/192\.0\.2\.50: \/dev\/sdb is missing/);
  assert.is((await ask("?look=0")).lost, 0);
  await cluster.end();
});

test("one machine can be asked for, and an unknown one is an error", async () => {
  const { answer, text } = await told({ "a.service": service }, "/v1/ready?machine=m1", ["m1"]);
  assert.is(answer.machines.length, 1);
  assert.is(
    text,
    `1 of 1 services would not survive the loss of m1/192.0.2.49: a.service

m1/192.0.2.49: its units would stay down
  no failover target: a.service
    there is no other machine`,
  );

  const cluster = await served(["m1"]);
  assert.is((await cluster.ask("GET", "/v1/ready?machine=m9")).status, 404);
  await cluster.end();
});

test("a group with a failover delay is listed with its own wait", async () => {
  const delayed = `${service}[X-Flotilla]\nFailoverDelay=30s\n`;
  const units = { "a.service": delayed, "b.service": service, "c.service": service };
  const { text } = await told(units, "/v1/ready", ["m1", "m2"]);
  assert.match(
    text,
    /m1.*after about 5 to 35 s\n.*a.service, c.service\n +FailoverDelay= makes a.service wait about 35 s/,
  );
  assert.match((await told({ "a.service": delayed }, "/v1/ready", ["m1", "m2"])).text, "after about 35 s");
});

test("the API turns a maintenance on and off, and nothing survives a loss meanwhile", async () => {
  const cluster = await served(["m1", "m2"]);
  await cluster.start({ "a.service": service });
  assert.is((await cluster.ask("POST", "/v1/maintenance", { body: { durationMs: 60_000 } })).json.isOn, true);

  await cluster.pass(1_000);

  const holding = async () =>
    (await cluster.ask("GET", "/v1/maintenance")).json.machines.map((one) => one.isHolding);

  assert.equal(await holding(), [true, true]);
  const answer = readyAnswer.parse((await cluster.ask("GET", "/v1/ready")).json);
  assert.equal([...lostIn(answer)], ["a.service"]);
  assert.match(
    describeReady(answer, 0).join("\n"),
    /Warning: Maintenance is on.*failover is suspended in maintenance mode/s,
  );
  assert.is(
    (await cluster.ask("POST", "/v1/maintenance", { body: { durationMs: 1e9 } })).json.error.code,
    "maintenance-invalid",
  );
  assert.is((await cluster.ask("DELETE", "/v1/maintenance")).json.isOn, false);

  await cluster.pass(1_000);
  assert.equal(await holding(), [false, false]);
  await cluster.end();
});

test("a service that waits for a unit that nobody will start does not survive", async () => {
  const { answer, text } = await told({ "a.service": `${service}[X-Flotilla]\nAfter=b.service\n` });
  assert.is(lostIn(answer).size, 1);
  assert.match(text, "a.service waits for b.service, which does not exist");
});

test.run();
