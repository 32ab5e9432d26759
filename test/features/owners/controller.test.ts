import { test } from "uvu";
import * as assert from "uvu/assert";
import { judgeStart, startCheckOf } from "../../../src/features/readiness/decisions/start.ts";
import { leading } from "../../core/leader/leading.ts";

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

test.run();
