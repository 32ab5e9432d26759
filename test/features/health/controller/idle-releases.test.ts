import { test } from "uvu";
import * as assert from "uvu/assert";
import { runProblem } from "../../../../src/api/contract/run-problem.ts";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { leading } from "../../../core/leader/leading.ts";

const [app, db] = ["app.service", "db.service"];

const service = (version, more = "") =>
  `[Service]\nExecStart=/bin/app ${version}\nStateDirectory=app\n[X-Flotilla]\nMaxDataLoss=infinity\nHealthCheck=tcp:80\n${more}`;

const database = "[Service]\nExecStart=/bin/db\n";

/** Begins a release whose checks fail. `counters` gives a unit's totals from the time and the number of checks. */
async function release(counters, more = "", others = {}) {
  const { start, pass, machines, leader } = await leading("m1", "m2", "m3");
  await start({ [app]: service(1, more), [db]: database });
  await pass(2_000);

  const world = { checks: 0, isHealthy: false };
  for (const { link } of Object.values(machines)) {
    link.checkHealth = async () => {
      world.checks++;
      return world.isHealthy ? { kind: "good" } : { kind: "bad", reason: "HTTP 500" };
    };

    link.readActivity = async (units) =>
      new Map(
        units.map((unit) => {
          const { lines = 0, ...own } = counters({ unit, s: leader.clock.now() / 1000, ...world }) || {};
          const process = { isBlocked: false, cpuMs: 0, readBytes: 0, writtenBytes: 0, ...own };
          return [unit, { logCursor: String(Math.floor(lines)), processes: new Map([["7:1", process]]) }];
        }),
      );
  }

  await start({ [app]: service(2, more), ...others });
  return { pass, world, view: () => viewUnit(leader, app)! };
}

const requires = `[Unit]\nRequires=${db}\n`;
const ofChecks = ({ checks }) => ({ lines: checks, cpuMs: checks * 200, writtenBytes: checks * 4096 });

for (const [what, counters, more] of [
  ["does nothing", () => {}],
  ["only answers its checks", ofChecks],
  [
    "has a database that ticks and logs",
    ({ unit, s }) => unit === db && { cpuMs: 5 * s, lines: s },
    requires,
  ],
  ["has a busy neighbour", ({ unit, s }) => unit === db && { cpuMs: 900 * s }],
] as const) {
  test(`a late release is rolled back if it ${what}`, async () => {
    const { pass, view } = await release(counters, more);
    await pass(140_000);
    assert.ok(view().trial);
    assert.match(runProblem(view())!.detail!, "flotillactl rollback app.service");

    await pass(50_000);
    assert.match(view().undone!.reason, /HTTP 500.*no work for 2 min/);
  });
}

for (const [what, counters, more, others] of [
  ["computes", ({ s }) => ({ cpuMs: 50 * s })],
  ["reads", ({ s }) => ({ readBytes: 1e6 * s })],
  ["waits for its disk", () => ({ isBlocked: true })],
  ["logs every 100 s", ({ s }) => ({ lines: s / 100 })],
  ["logs every 55 s between the lines of its checks", ({ s, checks }) => ({ lines: checks + s / 55 })],
  [
    "has a database that writes",
    ({ unit, s }) => unit === db && { writtenBytes: Math.floor(s / 30) },
    requires,
  ],
  ["has a busy database elsewhere", ({ unit, s }) => unit === db && { cpuMs: 500 * s }, `After=${db}\n`],
  [
    "includes another busy unit",
    ({ unit, s }) => unit === db && { cpuMs: 500 * s },
    "",
    { [db]: `${database}Nice=1\n` },
  ],
  ["cannot be measured", () => assert.unreachable("no /proc")],
  ["has AutoRollback=no", () => {}, "AutoRollback=no\n"],
] as const) {
  test(`a late release is left to finish if it ${what}`, async () => {
    const { pass, view, world } = await release(counters, more, others);
    await pass(300_000);
    assert.ok(view().trial);

    world.isHealthy = true;
    await pass(75_000);
    assert.equal([view().trial, view().undone, view().health?.status], [undefined, undefined, "healthy"]);
  });
}

test("a release that becomes healthy during the last pause of its checks is kept", async () => {
  const { pass, view, world } = await release(ofChecks);
  await pass(130_000);
  world.isHealthy = true;
  await pass(60_000);
  assert.equal([view().trial, view().undone], [undefined, undefined]);
});

const closedPorts = { findListeners: async () => [], tryPort: async () => "Connection refused" };

test("a release whose check passes is rolled back if its port stays closed", async () => {
  const { start, pass, machines, leader } = await leading("m1");
  await start({ [app]: service(1, "Port=http:80\n") });
  Object.assign(machines["m1"]!.link, closedPorts);
  await start({ [app]: service(1, "Port=http:81\n") });
  await pass(310_000);
  assert.match(viewUnit(leader, app)!.undone!.reason, "no work");
});

test("an idle release of a global service with data is rolled back too", async () => {
  const { start, pass, machines, leader } = await leading("m1", "m2");

  const global = (port) =>
    `${database}StateDirectory=app\n[X-Fleet]\nGlobal=yes\n[X-Flotilla]\nPort=http:${port}\n`;

  await start({ [app]: global(80) });
  for (const { link } of Object.values(machines)) Object.assign(link, closedPorts);
  await start({ [app]: global(81) });
  await pass(250_000);
  assert.match(viewUnit(leader, app)!.undone!.reason, "no work");
});

test.run();
