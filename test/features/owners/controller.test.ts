import { test } from "uvu";
import * as assert from "uvu/assert";
import { hooks } from "../../../src/features/owners/controller.ts";
import { keepsOwnersByName } from "../../../src/features/owners/decisions.ts";
import { judgeStart, startCheckOf } from "../../../src/features/readiness/decisions/start.ts";
import { leading } from "../../core/leader/leading.ts";
import { database, unit } from "../datasets/decisions/database.ts";

async function started(account: string) {
  const cluster = await leading("m1");
  const machine = cluster.machines["m1"];

  /** Starts the service while its account has these IDs, and returns the arguments of the mapping in its restore unit. */
  const start = async (lines: string, ids: number[]) => {
    machine.link.readAccountIds = async () => ids;
    await cluster.start({
      "app.service": `[Service]\n${lines}\nExecStart=/bin/app\n[X-Flotilla]\nData=/var/lib/app\nDataStandby=btrfs\n`,
    });
    return /^ExecStartPost=.* map_owner (.*)/m.exec([...machine.files.values()].join("\n"))?.[1];
  };

  return { view: cluster.leader.view, machine, start, first: await start(account, [101, 201]) };
}

test("the restore unit learns every ID of the service's present account, without a restart", async () => {
  const { machine, start, first } = await started("User=%p");
  assert.is(first, '"app" "" "101" "201"');
  assert.is(machine.done.filter((step) => step.endsWith("start app.service")).length, 1);
  assert.is(await start("User=app", [102, 201]), '"app" "" "101 102" "201"');
  assert.is(await start("User=app\nGroup=root", [102, 0]), '"app" "root" "101 102" ""');
  assert.is(await start("User=other", [103, 203]), '"other" "" "103" "203"');
});

test("another uid is an obstacle only while the present one is not recorded", async () => {
  const { view } = await started("User=app");
  const [target, source] = ["102", "101"].map((uid) => new Map([["user app", uid]]));
  const obstacles = () => judgeStart([startCheckOf(view, "app.service")], target, source).obstacles;
  assert.equal(obstacles(), []);

  view.state.dataOwners.clear();
  assert.is(obstacles().length, 1);
});

test("numeric and dynamic users are left alone", async () => {
  for (const account of ["User=101", "User=app\nDynamicUser=yes"]) {
    assert.is((await started(account)).first, undefined);
  }
});

const mosquitto = { kind: "user", name: "mosquitto", id: 102 };

/** The fake machines first report a container, which ends the readings until the next start. */
async function withOwners() {
  const db = await database();
  db.machines.m1.link.listFileOwners = async () => [mosquitto];
  for (const desired of ["loaded", "launched"]) {
    await db.requests.desire([unit], desired, desired);
    await db.pass(2_000);
  }

  return db;
}

test("the owners of files are recorded without User=, and another machine needs their accounts", async () => {
  const db = await withOwners();
  db.machines.m2.link.listFileOwners = async () => [{ ...mosquitto, id: 101 }];
  await db.pass(70_000);
  await db.save();
  assert.match([...db.machines.m1.files.values()].join(), 'map_owner "" "" "" "" "" "passwd:mosquitto:102"');

  const obstacles = (uid) =>
    judgeStart(
      [startCheckOf(db.leader.view, unit)],
      new Map([["user mosquitto", uid]]),
      new Map([["user mosquitto", "102"]]),
    ).obstacles;
  assert.equal([obstacles("101"), obstacles("missing").length], [[], 1]);
  assert.is(await db.move("m2"), "move-refused");

  db.machines.m2.link.readAccountIds = async () => [101];
  assert.is(await db.move("m2"), "ok");
  assert.match([...db.machines.m2.files.values()].join(), /map_owner.*"passwd:mosquitto:102"/);
});

test("the numeric owners of containers are left alone", async () => {
  for (const [lines, expected] of [
    ["", true],
    ["ExecStartPre=/usr/bin/docker pull app", false],
    ["RootDirectory=/srv/root", false],
    ["User=999", false],
  ] as const) {
    assert.is(keepsOwnersByName((await started(lines)).view, "app.service"), expected, lines);
  }
});

test("the recorded owners are dropped when a script turns out to run a container", async () => {
  const db = await withOwners();
  await db.pass(70_000);
  assert.equal(db.state.dataOwners.get(unit).byMachine, { m1: [mosquitto] });

  db.machines.m1.link.listFileOwners = async () => undefined;
  await db.pass(70_000);
  assert.equal(db.state.dataOwners.get(unit).byMachine, {});
  assert.not.match([...db.machines.m1.files.values()].join(), "passwd:mosquitto");
});

test("on shared storage, another machine needs the same uid", async () => {
  const { start, pass, machines, home, leader } = await leading("m1", "m2");
  let readings = 0;
  for (const { link } of Object.values(machines)) {
    link.listFileOwners = async () => {
      readings++;
      return [mosquitto];
    };
    link.readAccountIds = async () => [101];
  }

  await start({
    "srv.mount": "[Mount]\nWhat=nas:/srv\nWhere=/srv\nType=nfs\n",
    "app.service": "[Unit]\nRequiresMountsFor=/srv/app\n[Service]\nExecStart=/bin/app\n",
  });
  await pass(130_000);
  assert.ok(readings <= 7, `${readings} readings`);

  const uids = (uid) => new Map([["user mosquitto", uid]]);
  const obstacles = (uid) =>
    judgeStart([startCheckOf(leader.view, "app.service")], uids(uid), uids("102")).obstacles;
  assert.equal([obstacles("102").length, obstacles("101").length], [0, 1]);

  const to = home("app.service") === "m1" ? "m2" : "m1";
  const refusal = await hooks
    .prepareMove(leader, { to, units: ["app.service"] }, undefined, new AbortController())
    .catch(String);
  assert.match(refusal, "as uid 102, but has uid 101");
});

test.run();
