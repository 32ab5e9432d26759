import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { leaseTarget } from "../../../src/core/lease/paths.ts";
import { plan, type Seen } from "../../../src/core/reconcile/plan.ts";
import type { Wanted } from "../../../src/core/reconcile/wanted.ts";

const blank: Seen = {
  text: undefined,
  dropIn: undefined,
  active: undefined,
  gate: undefined,
  started: undefined,
  isOutside: false,
};

const wanted: Exclude<Wanted, { kind: "absent" }> = {
  kind: "launched",
  text: "t",
  dropIn: "d",
  files: [],
  exclusive: true,
  generation: 7,
  runsOnce: false,
  rests: false,
  where: undefined,
  outside: undefined,
  after: [],
  reason: "desired launched",
};

const steps = (what: Wanted, seen: Seen) => plan(what, seen, () => true).steps.map((step) => step.do);

test("somebody else's unit is never stopped", () => {
  const absent: Wanted = { kind: "absent", generation: undefined, isAwaited: false, reason: "not placed" };
  assert.equal(steps(absent, { ...blank, active: "active" }), []);
  assert.equal(steps(absent, { ...blank, dropIn: "d", active: "active" }), ["stop", "remove"]);
  assert.equal(steps(absent, { ...blank, started: 0, active: "active" }), ["stop", "remove"]);
});

test("a guarded unit that is awaited elsewhere is released before its files are removed, and no other", () => {
  const seen = { ...blank, text: "t", dropIn: `Requisite=${leaseTarget}`, gate: 7, active: "active" };
  const absent = { kind: "absent", generation: 7, reason: "it moves" } as const;
  assert.equal(steps({ ...absent, isAwaited: true }, seen), ["ungate", "stop", "release", "remove"]);
  assert.equal(steps({ ...absent, isAwaited: false }, seen), ["ungate", "stop", "remove", "release"]);

  const free = { ...seen, dropIn: "", gate: undefined };
  assert.equal(steps({ ...absent, isAwaited: true }, free), ["stop", "remove", "release"]);
});

test("what was started in its generation is left to systemd, however it ended", () => {
  const seen = { ...blank, text: "t", dropIn: "d", gate: 7, started: 7 };
  for (const active of ["active", "failed", "inactive", "activating"]) {
    assert.equal(steps(wanted, { ...seen, active }), []);
  }
});

test("an outsider that an earlier release did not recognize is noted, and the unit keeps running", () => {
  const seen = { ...blank, text: "t", dropIn: "d", gate: 7, started: 7, active: "active" };
  assert.equal(steps({ ...wanted, outside: "in pam=su" }, seen), ["note-outside"]);
  assert.equal(steps({ ...wanted, outside: "in pam=su" }, { ...seen, isOutside: true }), []);
});

test("what runs without a note of its start is restarted only on request", () => {
  const free = { ...wanted, exclusive: false };
  const seen = { ...blank, text: "former", dropIn: "d", active: "active" };
  const released = { ...free, requests: { restart: 6 } };
  assert.equal(steps(released, seen), ["push", "restart"]);
  assert.equal(steps(released, { ...seen, text: "t", started: 0 }), ["restart"]);
  assert.equal(steps(released, { ...seen, text: "t", request: { generation: 6 } }), ["start"]);
  assert.equal(steps(released, { ...seen, active: "inactive" }), ["push", "start"]);
  assert.equal(
    steps(free, { ...seen, text: "t", started: 0 }),
    ["start"],
    "systemd has started it since its stop",
  );
});

test("an exclusive unit that systemd started is started again after its release, also by the next leader", () => {
  const released = { ...wanted, kind: "needed", requests: { restart: 6 } };
  const seen = { ...blank, text: "former", dropIn: "d", gate: 5, started: 5, active: "active" };
  const request = { generation: 6, isInterrupted: true };
  assert.equal(plan(released, seen, () => true).steps[0].note, request);
  assert.equal(steps(released, { ...seen, request }), ["ungate", "stop", "push", "gate", "start"]);
  assert.equal(steps(released, { ...seen, request, gate: undefined, active: "inactive" }), [
    "push",
    "gate",
    "start",
  ]);
  assert.equal(steps(released, { ...seen, active: "inactive" }), ["ungate", "push", "gate", "mark-started"]);
});

test("what runs since it was given up with its machine is started, which systemd takes for done, and not restarted", () => {
  const free = { ...wanted, exclusive: false };
  const seen = { ...blank, text: "t", dropIn: "d", started: 5, active: "active" };
  assert.equal(steps(free, seen), ["restart"]);
  assert.equal(steps({ ...free, runsOnSince: 5 }, seen), ["start"]);
  assert.equal(steps({ ...free, runsOnSince: 6 }, seen), ["restart"], "another start was asked for since");
});

test("the run of a unit that runs once, begun by an earlier leader, is joined and not begun again", () => {
  const free = { ...wanted, exclusive: false, runsOnce: true };
  const seen: Seen = { ...blank, text: "t", dropIn: "d", started: 5, active: "activating" };
  assert.equal(steps(free, seen), ["restart"], "what runs is an older start");
  assert.equal(steps(free, { ...seen, asked: 7 }), ["start"], "systemd joins it with the one that runs");
  assert.equal(steps(free, { ...seen, asked: 7, active: "failed" }), ["mark-started"]);
  assert.equal(steps(free, { ...seen, asked: 6, active: "failed" }), ["start"]);

  const guarded = { ...wanted, runsOnce: true };
  assert.equal(steps(guarded, { ...seen, gate: 7, asked: 7 }), ["start"]);
  assert.equal(steps(guarded, { ...seen, gate: 7, asked: 7, active: "failed" }), ["mark-started"]);

  const [step] = plan(free, seen, () => true).steps;
  assert.is(step?.do === "restart" && step.isNoted, true);
});

test("a unit that lost its gate to a fence starts again, in a new generation", () => {
  const seen = { ...blank, text: "t", dropIn: "d", gate: undefined, started: 7, active: "inactive" };
  assert.equal(steps(wanted, seen), ["renew-generation"]);
  assert.equal(steps({ ...wanted, generation: 8 }, seen), ["gate", "start"]);
});

test("a mount whose stop was refused gets its gate again as it is; one that was fenced, or is to be another, does not", () => {
  const seen = { ...blank, text: "t", dropIn: "d", gate: undefined, started: 7, active: "active" };
  const mount = { ...wanted, where: "/srv/d" };
  const { steps: kept } = plan(mount, seen, () => true);
  assert.equal(
    kept.map((step) => [step.do, step.do === "gate" && step.isUp]),
    [["gate", true]],
  );
  assert.is(plan(mount, seen, () => false).waitsFor, leaseTarget);
  assert.equal(steps(mount, { ...seen, active: "inactive" }), ["renew-generation"]);
  assert.equal(steps(mount, { ...seen, gate: -1 })[0], "ungate");
  assert.equal(steps({ ...mount, generation: 8 }, seen)[0], "stop");
  assert.equal(steps({ ...mount, text: "other" }, seen)[0], "stop");
  assert.equal(steps(wanted, seen)[0], "stop", "a service may have lost what it stands on");
});

test("a gate waits for the lease, which a fence may be ending, and for nothing else", () => {
  const without = (missing: string) =>
    plan({ ...wanted, after: ["b.service"] }, blank, (unit) => unit !== missing);

  const names = ({ steps, waitsFor }: ReturnType<typeof without>) => [
    ...steps.map((step) => step.do),
    `waits for ${waitsFor}`,
  ];

  assert.equal(names(without("flotilla-lease.target")), ["push", "waits for flotilla-lease.target"]);

  // Two that need each other are both gated, and then both started.
  assert.equal(names(without("b.service")), ["push", "gate", "waits for b.service"]);
  assert.equal(names(without("none")), ["push", "gate", "start", "waits for undefined"]);
});

const seens = (): fc.Arbitrary<Seen> => {
  const generation = fc.option(fc.constantFrom(-1, 6, 7), { nil: undefined });
  const maybe = (text: string) => fc.option(fc.constantFrom(text, "old"), { nil: undefined });
  const active = fc.option(fc.constantFrom("active", "activating", "inactive", "failed"), { nil: undefined });

  return fc.record({
    text: maybe("t"),
    dropIn: maybe("d"),
    active,
    gate: generation,
    started: generation,
    isOutside: fc.boolean(),
  });
};

test("property: an exclusive unit starts only behind its own gate, and the gate goes before every stop", async () => {
  await fc.assert(
    fc.property(
      seens(),
      fc.constantFrom("launched", "needed", "loaded", "absent"),
      fc.boolean(),
      (seen, kind, isAwaited) => {
        const what: Wanted =
          kind === "absent"
            ? { kind, generation: 7, isAwaited, reason: "" }
            : { ...wanted, kind: kind as "launched" };

        const list = plan(what, seen, () => true).steps;
        let gate = seen.gate;
        for (const step of list) {
          if (step.do === "gate") gate = step.generation;
          if (step.do === "ungate") gate = undefined;
          if (step.do === "start" || step.do === "restart") assert.is(gate, 7, "started without its gate");

          if (step.do === "stop" || step.do === "release") {
            assert.is(gate, undefined, `${step.do} behind a gate`);
          }
        }
      },
    ),
    { numRuns: 1000 },
  );
});

test.run();
