import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// Where units go and what becomes of them, as a user sees it: new contents on trial, order, spread, failures, drain.

const scene = await openScene(import.meta.url);
const { expect, refused, write } = scene;
const WAIT_MS = 20_000;

const runs = (seconds: number) => ["[Service]", `ExecStart=/bin/sleep ${seconds}`];
const exclusive = ["[X-Flotilla]", "Exclusive=yes"];
const textOf = (unit: string) => expect("cat", unit);

const eventsOf = async (unit: string) =>
  (await scene.client().call("GET /v1/events")).events
    .filter((event) => event.unit === unit)
    .map(({ kind }) => kind);

test("the name of a package's running unit is refused, and that of a disabled one is not", async () => {
  const { stderr } = await refused("start", write("cron.service", ...runs(1000)));
  assert.match(stderr, "a package provides cron.service, and it runs on");
  await expect("start", write("redis-server.service", ...runs(1000)));
  await expect("destroy", "redis-server.service");
});

test("new contents that do not start: back on the same machine, with one restart; the client reports it", async () => {
  await expect("start", write("app.service", ...runs(1001), ...exclusive));
  const home = await scene.home("app.service");
  await expect("start", "--replace", write("app.service", ...runs(1002), ...exclusive));
  assert.is(await scene.home("app.service"), home);
  assert.ok((await eventsOf("app.service")).includes("kept"));

  const broken = write("app.service", "[Service]", "ExecStart=/bin/false", ...exclusive);
  const { stderr } = await refused("start", "--replace", broken);
  assert.match(
    stderr,
    /the new revision was not kept: app.service failed on [0-9.]+: systemd reports load=loaded, active=failed, sub=failed/,
  );
  assert.match(stderr, "rolled back app.service to the previous revision");
  assert.match(await textOf("app.service"), "sleep 1002");
  assert.is(await scene.home("app.service"), home);
  assert.equal(await scene.whereActive("app.service"), [home.name]);
});

test("new contents that run and are unhealthy go back, too", async () => {
  const checked = (command: string) => [
    ...runs(1002),
    ...exclusive,
    `HealthCheck=exec:${command}`,
    "HealthInterval=500ms",
    "HealthStartPeriod=1s",
  ];

  await expect("start", "--replace", write("app.service", ...checked("true")));
  const { stderr } = await refused("start", "--replace", write("app.service", ...checked("false")));
  assert.match(stderr, /the new revision was not kept: app.service is unhealthy on/);
  assert.match(await textOf("app.service"), "HealthCheck=exec:true");
});

test("a rollback brings back what ran before, with its secret, and another one takes that back", async () => {
  const unit = ["[Service]", "EnvironmentFile=%t/flotilla-files/%n/pin", "ExecStart=/bin/sleep $PIN"];

  const give = async (pin: string) => {
    write("pin", `PIN=${pin}`);
    await expect("start", "--replace", write("pinned.service", ...unit, "[X-Flotilla]", "Secret=pin"));
  };

  for (const pin of ["2001", "2002"]) await give(pin);
  const home = await scene.home("pinned.service");
  const running = async () => (await home.exec("sh", "-c", "pgrep -af 'sleep 200' || true")).match(/200\d/g);
  assert.equal(await running(), ["2002"]);

  const difference = await expect("rollback", "pinned", "--dry-run");
  assert.match(difference, "-(secret, same as in revision 2)\n+(secret, same as in revision 1)");
  assert.match(
    await expect("rollback", "pinned"),
    "from revision 2 to revision 1 (recorded as new revision 3)",
  );
  assert.equal(await running(), ["2001"]);
  assert.match(await expect("history", "pinned", "--contents"), /3\t.*\tcurrent\n.*2\t.*\tformer\n$/);
  await expect("rollback", "pinned");
  assert.equal(await running(), ["2002"]);
  assert.is((await scene.home("pinned.service")).name, home.name);
  await expect("destroy", "pinned");
  assert.match((await refused("rollback", "pinned")).stderr, "unit pinned.service does not exist");
});

test("nobody has to wait for that: a client that is gone, and a leader that is gone", async () => {
  const before = await scene.home("app.service");
  const slow = ["[Service]", "Type=notify", "TimeoutStartSec=4", "ExecStart=/bin/sleep 1003", ...exclusive];
  await expect("start", "--no-block", "--replace", write("app.service", ...slow));

  await waitUntil(WAIT_MS, "it starts", async () => (await stateOf(before, "app.service")) === "activating");
  const leader = await scene.leader();
  await leader.exec("systemctl", "kill", "-s", "KILL", "flotillad");

  const other = scene.rig.machines.find((machine) => machine !== leader);
  const text = async () => (await scene.ctl(["cat", "app.service"], other)).stdout;
  await waitUntil(WAIT_MS, "it has its former contents", async () => (await text()).includes("1002"));
  await waitUntil(WAIT_MS, "it runs", async () => (await scene.whereActive("app.service")).length === 1);
  assert.equal(await scene.whereActive("app.service"), [before.name]);

  const running = await startOf(before, "app.service");
  await scene.untilWhole();
  assert.is(await startOf(before, "app.service"), running);
  await expect("destroy", "app.service");
});

test("a oneshot that runs while the leader changes runs once, the second time too", async () => {
  const [m1] = scene.rig.machines;
  const file = write(
    "once.service",
    "[Service]",
    "Type=oneshot",
    // Only the second run is long.
    "ExecStart=/bin/sh -c 'echo >>/srv/nas/once.runs; [ $$(wc -l </srv/nas/once.runs) = 1 ] || sleep 8'",
  );
  await expect("start", file);
  await expect("start", "--no-block", "once.service");

  const runsSoFar = async () => (await m1!.exec("cat", "/srv/nas/once.runs")).split("\n").length - 1;
  await waitUntil(WAIT_MS, "it runs again", async () => (await runsSoFar()) === 2);

  const leader = await scene.leader();
  await leader.exec("systemctl", "kill", "-s", "KILL", "flotillad");

  const other = scene.rig.machines.find((machine) => machine !== leader);
  const rests = async () => (await scene.unit("once.service", other).catch(() => undefined))?.rests;
  await waitUntil(WAIT_MS, "it is done", async () => (await rests()) === "done");
  assert.is(await runsSoFar(), 2);

  await scene.untilWhole();
  await expect("destroy", "once.service");
});

test("new contents that outgrow their machine are refused, with what every machine says", async () => {
  const cpus = Number((await scene.rig.machines[0]?.exec("nproc"))?.trim());
  const needs = (cpu: number) => [...runs(1004), "[X-Flotilla]", `CPU=${cpu}`];
  const instances = [1, 2, 3].map((n) => `room@${n}.service`);
  write("room@.service", ...needs(cpus * 0.6));

  const directory = write("small.service", ...needs(cpus * 0.2)).replace(/small.service$/, "");
  await expect("start", ...instances.map((unit) => `${directory}${unit}`), `${directory}small.service`);

  const home = await scene.home("small.service");
  const { stderr } = await refused("start", "--replace", write("small.service", ...needs(cpus * 0.7)));
  assert.match(
    stderr,
    `${home.name} (${home.address}), its current machine: CPU=: small.service needs ${cpus * 0.7}`,
  );
  assert.is(stderr.match(/CPU=:/g)?.length, 3, stderr);
  await expect("destroy", "room@*", "small.service");
});

test("After= across machines, and the reverse at a stop and a destroy of both", async () => {
  const on = (host: string) => ["[X-Fleet]", `MachineMetadata=host=${host}`];
  const base = write(
    "base.service",
    "[Service]",
    "ExecStartPre=/bin/sleep 1",
    "ExecStart=/bin/sleep 1005",
    "ExecStopPost=/bin/sh -c 'cat /proc/uptime >/srv/nas/base.stopped'",
    ...on("m1"),
  );

  const user = write(
    "user.service",
    "[Service]",
    "ExecStartPre=/bin/sh -c 'cat /proc/uptime >/srv/nas/user.started'",
    "ExecStart=/bin/sleep 1006",
    "ExecStop=/bin/sleep 1",
    "ExecStopPost=/bin/sh -c 'cat /proc/uptime >/srv/nas/user.stopped'",
    ...on("m2"),
    "[X-Flotilla]",
    "After=base.service",
  );

  const [m1, m2] = scene.rig.machines;
  const at = async (what: string) => Number((await m1!.exec("cat", `/srv/nas/${what}`)).split(" ")[0]);
  const begun = Number((await m1!.exec("cat", "/proc/uptime")).split(" ")[0]);
  await expect("start", user, base);
  assert.equal(
    [await stateOf(m1!, "base.service"), await stateOf(m2!, "user.service")],
    ["active", "active"],
  );
  assert.ok((await at("user.started")) > begun + 1, "it waited for the other one");

  for (const verb of ["stop", "destroy"]) {
    await expect(verb, "base.service", "user.service");
    assert.ok((await at("user.stopped")) < (await at("base.stopped")), verb);
    if (verb === "stop") await expect("start", "user.service", "base.service");
  }
});

test("systemd's own order holds for what is destroyed in one request", async () => {
  const noted = (unit: string) => `ExecStopPost=/bin/sh -c 'cat /proc/uptime >/srv/nas/${unit}.stopped'`;
  const on = ["[X-Fleet]", "MachineMetadata=host=m3"];
  const first = write("first.service", ...runs(1007), noted("first"), ...on);

  const then = write(
    "then.service",
    "[Unit]",
    "After=first.service",
    ...runs(1008),
    "ExecStop=/bin/sleep 1",
    noted("then"),
    ...on,
  );
  await expect("start", first, then);
  await expect("destroy", "first.service", "then.service");

  const at = async (unit: string) =>
    Number((await scene.rig.machines[0]!.exec("cat", `/srv/nas/${unit}.stopped`)).split(" ")[0]);

  assert.ok((await at("then")) < (await at("first")));
});

test("SpreadBy= and MaxPerMachine=: instances go where the fewest are, and no further than that", async () => {
  const { directory } = scene.rig;
  write("spread@.service", ...runs(1009), "[X-Flotilla]", "SpreadBy=host", "MaxPerMachine=2");

  const at = (n: number) => `${directory}/units/spread@${n}.service`;
  await expect("start", ...[1, 2, 3, 4, 5, 6].map(at));

  const homes = await Promise.all([1, 2, 3, 4, 5, 6].map((n) => scene.home(`spread@${n}.service`)));
  for (const machine of scene.rig.machines) {
    assert.is(homes.filter((home) => home === machine).length, 2, machine.name);
  }

  const { stderr } = await refused("start", at(7));
  assert.is(
    stderr.match(/MaxPerMachine=: spread@7.service allows at most 2 of spread@.service/g)?.length,
    3,
    stderr,
  );
  await expect("destroy", "spread@*");
});

test("drain moves everything away, sticky comes back, undrain lets units in again", async () => {
  await expect("start", write("sticky.service", ...runs(1010), "[X-Flotilla]", "Sticky=yes"));
  await expect("start", write("loose.service", ...runs(1011)));

  const home = await scene.home("sticky.service");
  await expect("stop", "sticky.service");
  await expect("unload", "sticky.service");
  await expect("machine", "drain", home.address);

  const onHome = async () =>
    (await scene.client().units()).units.filter(({ machine }) => machine?.address === home.address);

  assert.equal(await onHome(), []);
  const pinned = write("pinned.service", ...runs(1012), "[X-Fleet]", `MachineMetadata=host=${home.name}`);
  assert.match((await refused("start", pinned)).stderr, /drain: the machine is drained/);
  await expect("machine", "undrain", home.address);

  await waitUntil(
    WAIT_MS,
    "what waited is placed",
    async () => (await scene.whereActive("pinned.service")).length === 1,
  );

  await expect("start", "sticky.service");
  assert.is(await scene.home("sticky.service"), home);
  await expect("destroy", "sticky.service", "loose.service", "pinned.service");
});

test("OnFailure=move: it moves on where it has failed least, until the limit, and says so", async () => {
  const fails = ["[Service]", "ExecStart=/bin/sh -c 'sleep 0.3; exit 3'"];
  const file = write("flaky.service", ...fails, "[X-Flotilla]", "OnFailure=move", "OnFailureLimit=2");
  const { stderr } = await refused("start", file);
  assert.match(stderr, /flaky\.service failed on /);
  assert.is((await scene.unit("flaky.service"))?.rests, "given-up");

  const { events } = await scene.client().call("GET /v1/events");
  const failures = events.filter(({ kind, unit }) => kind === "failed" && unit === "flaky.service");
  assert.is(new Set(failures.map(({ machine }) => machine)).size, 3, "each time another machine");

  const reasons = (await scene.unit("flaky.service"))?.reasons ?? [];
  assert.match(
    reasons.map(({ message }) => message).join(),
    "the unit failed 3 times and reached OnFailureLimit=2",
  );
  await expect("destroy", "flaky.service");
});

test.run();
