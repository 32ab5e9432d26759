import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { judge } from "../../../../src/cli/units/verdict.ts";
import { unitDirectory } from "../../../../src/core/lease/paths.ts";
import { wasHealthy } from "../../../../src/features/health/decisions/slow-starts.ts";
import { leading } from "../../../core/leader/leading.ts";

const db = "shop-db.service";
const data = "StateDirectory=db\n[X-Flotilla]\nMaxDataLoss=infinity\n";

const service = (own: string, options = ""): string =>
  `[Service]\nExecStart=/bin/db\n${own}[X-Flotilla]\nHealthCheck=tcp:80\n${options}`;

const container = (own: string, more = ""): string =>
  `[Unit]\nX-ComposeProject=shop\nX-ComposeService=db\n${more}${service(own, "HealthStartPeriod=30s\n")}`;

async function open() {
  const cluster = await leading("m1", "m2", "m3");
  const machines = Object.values(cluster.machines);
  return {
    ...cluster,
    view: () => viewUnit(cluster.leader, db)!,
    host: () => cluster.machines[cluster.home(db)!]!,
    starts: (unit = db) =>
      machines.flatMap(({ done }) => done).filter((step) => step.endsWith(`start ${unit}`)).length,
    failChecks: () => machines.map(({ sick }) => sick.set("80", { kind: "bad", reason: "importing" })),
    passChecks: () => machines.map(({ sick }) => sick.clear()),
  };
}

for (const remedy of ["restart", "move"]) {
  test(`OnUnhealthy=${remedy} acts on a service with data only once it has been healthy`, async () => {
    const { start, pass, view, starts, failChecks, passChecks } = await open();
    failChecks();
    await start({ [db]: service(data, `OnUnhealthy=${remedy}\n`) });
    await pass(60_000);
    assert.equal([starts(), view().health?.code], [1, "slow-start"]);

    passChecks();
    await pass(2_000);
    failChecks();
    await pass(60_000);
    assert.is(starts(), 2);
  });
}

test("a late release is rolled back only without data, or with the user's limit", async () => {
  for (const [text, state, isRolledBack] of [
    [service(data), "active", false],
    [service(""), "active", true],
    [service(data, "HealthStartPeriod=5s\n"), "active", true],
    [container(data), "active", false],
    [container(data), "activating/start-post", false],
    [container(""), "activating/start-post", true],
    [container(data, "X-ComposeFailureAction=rollback\n"), "activating/start-post", true],
  ] as const) {
    const { start, pass, view, host, failChecks } = await open();
    await start({ [db]: text });
    failChecks();
    await start({ [db]: text.replace("/bin/db", "/bin/db2") });
    host().become(db, state);
    await pass(45_000);
    assert.equal([!!view().undone, !view().trial], [isRolledBack, isRolledBack], `${state}\n${text}`);
  }
});

test("a command waits until its timeout for a unit without a start period", async () => {
  for (const [options, afterMs] of [
    ["", Number.POSITIVE_INFINITY],
    ["HealthStartPeriod=5s\n", 20_000],
  ] as const) {
    const { start, pass, view, failChecks } = await open();
    failChecks();
    await start({ [db]: service("", options) });
    await pass(20_000);
    assert.equal(judge(view(), "launched", []), { kind: "failed", afterMs, on: view().observed[0] });
  }
});

test("systemd's default timeout is lifted only for a service with data", async () => {
  for (const [own, isLifted] of [
    [data, true],
    ["", false],
    [`TimeoutSec=9\n${data}`, false],
  ] as const) {
    const { start, host } = await open();
    await start({ [db]: service(`Type=notify\n${own}`) });
    assert.is(host().files.has(`${unitDirectory}/${db}.d/00-flotilla-start.conf`), isLifted, own);
  }
});

test("a slow start does not revert a move, and the user can move it again", async () => {
  const { start, pass, requests, home, view, failChecks } = await open();
  await start({ [db]: service(data) });

  const first = home(db);
  const moving = requests.move(db, undefined, "away");
  failChecks();
  await pass(60_000);
  await moving;
  assert.is.not(home(db), first);
  assert.equal([view().movingTo, view().health?.code], [null, "slow-start"]);
});

for (const options of ["", "OnFailure=move\n"]) {
  test(`a failing client moves its group only after the database has recovered ${options}`, async () => {
    const { start, pass, home, host, cutOff, failChecks, passChecks } = await open();
    const web = `[Unit]\nRequires=${db}\n[Service]\nExecStart=/bin/web\n[X-Flotilla]\n${options}`;
    await start({ [db]: service(data), "web.service": web });

    const first = home(db)!;
    cutOff(first);
    failChecks();
    while ((home(db) ?? first) === first) await pass(500);
    await pass(500);

    const second = home(db);
    host().become("web.service", "failed");
    await pass(50_000);
    assert.is(home(db), second);

    passChecks();
    await pass(15_000);
    assert.is.not(home(db), second);
  });
}

test("a new leader tells a slow start from an old process that has just begun to fail", async () => {
  const { start, pass, leader, replica, failChecks } = await open();
  failChecks();
  await start({ [db]: service(data) });

  const ask = (ageMs: number): boolean => {
    const now = leader.situation();
    const placement = replica.state.placements.get(db)!;
    const units = now.machines.get(placement.machine)!.units!;
    units.noteState({ ...units.of(db).state!, sinceUs: 0 });

    return wasHealthy({ ...now, electedMs: now.nowMs, wallMs: ageMs }, placement);
  };

  assert.equal([ask(5_000), ask(900_000)], [false, true]);
  await pass(20_000);
  assert.not.ok(ask(900_000));
});

test("service_started is met by a container that is not healthy or has failed", async () => {
  for (const state of ["activating/start-post", "failed"]) {
    const { start, host, starts } = await open();
    await start({ [db]: container("") });
    host().become(db, state);

    const after = (line: string): string =>
      `[Unit]\nX-ComposeProject=shop\n${line}[Service]\nExecStart=/bin/app\n[X-Flotilla]\nAfter=${db}\n`;

    await start({ "shop-a.service": after(`X-ComposeAfterStart=${db}\n`), "shop-b.service": after("") });
    assert.equal([starts("shop-a.service"), starts("shop-b.service")], [1, 0]);
  }
});

test("a container that has completed is no longer unhealthy", async () => {
  const { start, pass, host, view, replica, failChecks } = await open();
  failChecks();
  await start({ [db]: container("") });
  await pass(40_000);
  host().become(db, "active/exited");
  await pass(1_000);
  assert.equal([view().health, replica.state.ailments.size], [null, 0]);
});

test.run();
