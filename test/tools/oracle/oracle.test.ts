import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { differencesOf, type Outcome, type Trial } from "./compare.ts";
import { exceptions, judge } from "./exceptions.ts";
import { generateGraph } from "./graphs.ts";
import { daemon } from "./scenario.ts";
import { table } from "./table.ts";

const outcome = (running: string[], ...events: string[]): Outcome => ({
  isSuccess: true,
  output: "",
  events,
  running: new Map(running.map((unit) => [unit, "1"])),
});

const both = ["app.service", "db.service"];

/** A step while `app.service` is launched, and has started `db.service` through `option`. */
const trial = (option: string, step: string, systemd: Outcome, flotilla: Outcome): Trial => ({
  scenario: {
    name: option,
    units: { "app.service": daemon(`${option}=db.service`, "After=db.service"), "db.service": daemon() },
    steps: [step],
  },
  step,
  earlier: [],
  before: outcome(both).running,
  isComparable: true,
  units: new Map([
    ["app.service", { desired: "launched", isExclusive: false }],
    ["db.service", { desired: "loaded", isExclusive: false }],
  ]),
  systemd,
  flotilla,
});

test("the oracle's exceptions are the rows of the manual's table", () => {
  const page = readFileSync("docs/reference/systemd-differences.md", "utf8");
  const [_heading, ...rows] = [...page.matchAll(/^\| (.+?) \|/gm)].map(([, subject]) => subject);

  assert.equal(
    rows,
    exceptions.map(({ row }) => row),
  );
});

test("a missing restart, a wrong order and a wrong status are differences", () => {
  const events = ["app.service SIGTERM", "db.service SIGTERM", "db.service start 1", "app.service start 1"];

  const differences = (flotilla: Outcome) =>
    differencesOf(trial("Requires", "restart db.service", outcome(both, ...events), flotilla));

  const [stopApp = "", stopDb = "", startDb = "", startApp = ""] = events;

  assert.equal(differences(outcome(both, ...events)), []);
  assert.equal(differences(outcome(both, stopApp, startApp)), [{ kind: "unit", unit: "db.service" }]);
  assert.equal(differences(outcome(both, stopApp, stopDb, startApp, startDb)), [
    { kind: "order", unit: "app.service", after: "db.service" },
  ]);
  assert.equal(differences({ ...outcome(both, ...events), isSuccess: false }), [{ kind: "status" }]);
});

test("a stop without effect is accepted only if the unit is required and the command fails", () => {
  const stopped = outcome([], "app.service SIGTERM", "db.service SIGTERM");

  const isAccepted = (option: string, isSuccess: boolean): boolean =>
    judge(trial(option, "stop db.service", stopped, { ...outcome(both), isSuccess })).unexplained.length ===
    0;

  assert.ok(isAccepted("Requires", false));
  assert.not.ok(isAccepted("Requires", true));
  assert.not.ok(isAccepted("Wants", false));
});

test("a release may leave an exclusive unit down only if that refuses a manual start", () => {
  const refused = { ...outcome(both), isSuccess: false };
  const down = { ...outcome(["app.service"], "db.service SIGTERM"), isSuccess: false };
  const release = trial("Wants", "release db.service", refused, down);
  const units = new Map(release.units).set("db.service", { desired: "loaded", isExclusive: true });

  const rowsFor = (name: string): readonly string[] =>
    judge({ ...release, units, scenario: table.find((each) => each.name === name)! }).rows;

  assert.equal(rowsFor("refuse-manual-start/exclusive-db"), ["Restart of an exclusive unit"]);
  assert.equal(rowsFor("wants/exclusive-db"), []);
});

test("a name selects one scenario, and a seed one graph", () => {
  assert.is(new Set(table.map(({ name }) => name)).size, table.length);
  assert.equal(generateGraph(7), generateGraph(7));
  assert.not.equal(generateGraph(7).units, generateGraph(8).units);
});

test.run();
