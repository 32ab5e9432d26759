import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { exceptions } from "./exceptions.ts";
import { comparePlays } from "./judge.ts";
import { generateProject, RELOCATIONS, type Service } from "./projects.ts";
import type { Claims, Observation } from "./recording.ts";

const db: Service = {
  name: "db",
  kind: "server",
  restart: "",
  port: 10_000,
  hasHealthCheck: true,
  stopStatus: 0,
  profile: "",
  dependsOn: {},
};

const web: Service = {
  ...db,
  name: "web",
  dependsOn: { db: { condition: "service_healthy", restart: false, required: true } },
};

/** These services run and answer, and all reports say so. */
function observe(names: string[], events: string[], claims: Partial<Claims> = {}): Observation {
  const processes = names.map((name) => `m1 ${name} 1`);
  const listings = { launched: names, runningInPs: names, runningInListUnits: names };

  return {
    ...{ isSuccess: true, isStuck: false, output: "", events, processes, answers: processes },
    running: new Map(names.map((name) => [name, "1"])),
    claims: { ...listings, checkProblems: [], readyProblems: [], ...claims },
  };
}

const both = ["db", "web"];
const up = observe(both, ["db start 1", "db ready", "web start 1", "web ready"]);

/** Judges the last of these steps, which follow `up`. */
function judge(...steps: [step: string, compose: Observation, flotilla: Observation][]) {
  const project = { name: "p1", services: [db, web], steps: ["up", ...steps.map(([step]) => step)] };

  const report = comparePlays(
    { project, observations: [up, ...steps.map(([, compose]) => compose)] },
    { project, observations: [up, ...steps.map(([, , flotilla]) => flotilla)] },
  );

  return report.steps.at(-1)!;
}

test("the exceptions are the rows of the manual's table", () => {
  const page = readFileSync("docs/reference/compose.md", "utf8");
  const [table = ""] = /^\| Subject \| Compose \|.*?\n\n/ms.exec(page) ?? [];
  const [_heading, ...rows] = [...table.matchAll(/^\| (.+?) \|/gm)].map(([, subject]) => subject);

  assert.equal(
    rows,
    exceptions.map(({ row }) => row),
  );
});

test("the checks must fail for a server that has ended, and only then", () => {
  const ended = (claims: Partial<Claims>) => observe(["db"], ["web exit 0"], claims);
  const faultsWith = (claims: Partial<Claims>) => judge(["exit-0 web", ended({}), ended(claims)]).faults;

  assert.equal(faultsWith({ launched: both, checkProblems: ["failed"], readyProblems: ["failed"] }), []);
  assert.equal(faultsWith({ launched: both, runningInPs: both }), [
    "ps shows db, web as running, instead of db",
    "cluster status --check passes although web is down",
    "ready passes although web is down",
  ]);
  assert.equal(faultsWith({ readyProblems: ["failed"] }), ["ready fails although nothing is down: failed"]);
});

test("a start that succeeds must leave its service running", () => {
  const down = observe(["db"], [], { launched: both, checkProblems: ["failed"], readyProblems: ["failed"] });

  assert.equal(judge(["start web", up, down]).faults, ["the command succeeds, but web is down"]);
  assert.equal(judge(["start web", up, { ...down, isSuccess: false }]).faults, []);
});

test("what ran before a reboot must run afterwards, even if Compose leaves it down", () => {
  const [stopped, empty] = [observe(["web"], ["db exit 0"]), observe([], ["web exit 0"])];
  const reboot = (flotilla: Observation) => judge(["stop db", stopped, stopped], ["reboot", empty, flotilla]);
  const back = reboot(observe(["web"], ["web exit 0", "web start 1", "web ready"]));

  assert.equal(reboot(empty).faults, ["web ran before, and is down"]);
  assert.equal([back.faults, back.verdict], [[], { rows: ["Reboot, move or failover"], unexplained: [] }]);
});

test("a reboot must not start a service that was stopped", () => {
  const stopped = observe(["web"], ["db exit 0"]);
  const { verdict } = judge(["stop db", stopped, stopped], ["reboot", observe([], []), up]);

  assert.equal(verdict?.unexplained, [{ kind: "unit", unit: "db" }]);
});

test("a silent port, an early start and a command that never ends are found", () => {
  const early = observe(both, ["db start 1", "web start 1", "db ready", "web ready"]);

  assert.equal(judge(["restart", up, { ...up, answers: ["m1 db 1"] }]).faults, [
    "m1 db 1, m1 web 1 should answer, but m1 db 1 did",
  ]);
  assert.equal(judge(["restart", up, early]).verdict?.unexplained, [
    { kind: "order", unit: "web", after: "db" },
  ]);
  assert.equal(judge(["restart", up, { ...up, isStuck: true }]).faults, ["the step does not end"]);
});

test("a seed determines a project, and all projects share the steps that concern machines", () => {
  assert.equal(generateProject(7, 1), generateProject(7, 1));

  for (const machines of [1, 3] as const) {
    const outlines = Array.from({ length: 100 }, (_, seed) =>
      generateProject(seed, machines)
        .steps.map((step) => (RELOCATIONS.some((verb) => step.startsWith(verb)) ? step : ""))
        .join(),
    );

    assert.is(new Set(outlines).size, 1);
  }
});

test("exactly the replicas that scale asks for must run, in the latest revision", () => {
  const running = (...revisions: number[]): Observation => {
    const seen = observe(both, []);
    return { ...seen, processes: [...seen.processes, ...revisions.map((one) => `m1 r ${one}`)] };
  };

  const faultsWith = (...revisions: number[]) =>
    judge(["scale 1 new", running(2), running(...revisions)]).faults;
  assert.equal([faultsWith(2), faultsWith(1).length, faultsWith(2, 1, 1).length], [[], 1, 1]);
});

test.run();
