import { test } from "uvu";
import * as assert from "uvu/assert";
import { emptyCluster } from "../../src/api/client/watched-cluster.ts";
import { describeKeys, drawCluster, everything, press } from "../../src/cli/commands/top.ts";
import { machines } from "./fake-cluster.ts";

const nowMs = new Date("2026-01-31T12:00:10").getTime();

const unit = (name, more = {}) => {
  const [machine] = machines;
  const { id, address } = machine;
  const observed = [{ machine: { id, address }, load: "loaded", active: "active", sub: "running" }];

  return {
    ...{ name, hash: "", description: "", type: "service", isGlobal: false, isTemplate: false },
    ...{
      isExclusive: false,
      desired: "launched",
      current: "launched",
      machine: { id, address },
      movingTo: null,
    },
    ...{ observed, reasons: [], health: null, rests: null, pending: null, isDestroyed: false },
    ...more,
  };
};

function clusterOf(units) {
  const cluster = emptyCluster();
  cluster.leader = "m1.1234";
  cluster.atMs = nowMs;
  for (const machine of machines) cluster.machines.set(machine.id, machine);
  for (const one of units) cluster.units.set(one.name, one);

  return cluster;
}

const frame = { width: 80, height: 24, nowMs, ...everything };
const textOf = (lines) => lines.map(({ text }) => text).join("\n");

test("what needs attention comes first, and every machine and unit has a line", () => {
  const failed = unit("db.service", {
    observed: [{ ...unit("").observed[0], active: "failed", sub: "failed" }],
  });

  const lines = drawCluster(clusterOf([unit("app.service"), failed]), [], frame);
  const text = textOf(lines);
  assert.match(
    text,
    /^12:00:10 {2}1 problem needs attention\n1 of 2 units running, 3 of 3 machines ready, 0 of 0 members up, leader 172\.21\.8\.11\n! db\.service failed on/,
  );
  assert.is(lines[0].condition, "trouble");
  assert.ok(text.indexOf("\ndb.service") < text.indexOf("\napp.service"));
  assert.match(
    textOf(drawCluster(clusterOf([unit("app.service")]), [], frame)),
    /^12:00:10 {2}Cluster is healthy\n/,
  );
});

test("a small screen is never too long, and says what it leaves out", () => {
  const many = Array.from({ length: 500 }, (_, at) => unit(`app@${at}.service`));
  const lines = drawCluster(clusterOf(many), [], { ...frame, height: 16 });
  assert.is(lines.length, 16);
  assert.match(textOf(lines), /app@1\.service.*\nand \d+ more\n/s);

  const whole = drawCluster(clusterOf(many), [], { ...frame, height: Number.POSITIVE_INFINITY });
  assert.match(textOf(whole), "app@499.service");
});

test("keys search, scroll and leave", () => {
  const type = (choice, text) => press(choice, text, { name: text });
  let choice = [..."/db"].reduce(type, everything);
  assert.is(describeKeys(choice), "Filter: db_   (Enter to apply, Esc to clear)");
  assert.equal(press(choice, "q", { name: "q" }).filter, "dbq");

  choice = press(choice, "\r", { name: "return" });
  choice = press(choice, undefined, { name: "down" });
  assert.equal(choice, { filter: "db", isTyping: false, scrolled: 1 });
  assert.equal(press(choice, "\x1b", { name: "escape" }), everything);
  assert.is(press(choice, "q", { name: "q" }), undefined);
  assert.is(press(choice, "\x03", { name: "c", ctrl: true }), undefined);
});

test.run();
