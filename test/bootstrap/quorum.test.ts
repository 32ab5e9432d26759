import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { canAssemble, planQuorum, type SeenMember } from "../../src/bootstrap/plan.ts";
import type { Founding } from "../../src/bootstrap/state-dir.ts";

const blank = (name: string): SeenMember => ({ name, survey: { identity: undefined, logBytes: 0 } });

const named = (name: string, logBytes: number, cluster = "C"): SeenMember => ({
  name,
  survey: { identity: { cluster, id: `${name}.1` }, logBytes },
});

const inWords = (founding: Founding, seen: readonly SeenMember[], absent: readonly string[]): string => {
  const quorum = planQuorum("C", founding, seen, absent);
  switch (quorum.kind) {
    case "found":
      return `found on ${quorum.on}`;
    case "exists":
      return `exists: ${quorum.members.join(" ")}`;
    case "refused":
      return quorum.message;
  }
};

test("what becomes of the members that are found (lease.md, rule 18)", () => {
  const [m1, m2, m3] = [blank("m1"), blank("m2"), blank("m3")];
  const cases: readonly (readonly [string, Founding, SeenMember[], string[]])[] = [
    ["found on m1", "none", [m1, m2, m3], []],
    ["found on m1", "begun", [named("m1", 0), m2, m3], []],
    [
      "cannot create the cluster: m3 could not be inspected and may belong to an existing cluster",
      "none",
      [m1, m2],
      ["m3"],
    ],
    [
      "cannot create the cluster: m3 could not be inspected and may belong to an existing cluster",
      "begun",
      [m1, m2],
      ["m3"],
    ],
    ["exists: m2", "none", [m1, named("m2", 1), m3], []],
    ["exists: m2", "none", [m1, named("m2", 1)], ["m3"]],
    ["exists: m1 m2", "done", [named("m1", 9), named("m2", 9), m3], []],
    [
      "the cluster already exists, but no reachable member has its data (unreachable: none)",
      "done",
      [m1, m2, m3],
      [],
    ],
    [
      "the cluster already exists, but no reachable member has its data (unreachable: m2, m3)",
      "done",
      [m1],
      ["m2", "m3"],
    ],
    ["cannot create the cluster: another cluster already uses m2", "none", [m1, named("m2", 1, "D"), m3], []],
    ["exists: m1", "done", [named("m1", 1), named("m2", 1, "D")], []],
    [
      "cannot create the cluster: m1 could not be inspected and may belong to an existing cluster",
      "none",
      [],
      ["m1"],
    ],
  ];

  for (const [expected, founding, seen, absent] of cases) {
    assert.is(inWords(founding, seen, absent), expected);
  }
});

test("nothing is ever founded beside data, a silent member, or a cluster that was founded before", async () => {
  const member = fc.record({ logBytes: fc.nat(2), cluster: fc.constantFrom("C", "D", undefined) });
  await fc.assert(
    fc.property(
      fc.array(member, { maxLength: 5 }),
      fc.nat(2),
      fc.constantFrom<Founding>("none", "begun", "done"),
      (members, silent, founding) => {
        const seen = members.map(({ logBytes, cluster }, i): SeenMember => {
          const identity = cluster === undefined ? undefined : { cluster, id: `m${i}.1` };
          return { name: `m${i}`, survey: { identity, logBytes: identity ? logBytes : 0 } };
        });

        const absent = Array.from({ length: silent }, (_, i) => `s${i}`);
        if (planQuorum("C", founding, seen, absent).kind !== "found") return;

        assert.is(silent, 0);
        assert.is.not(founding, "done");
        assert.ok(seen.every(({ survey }) => survey.logBytes === 0 && survey.identity?.cluster !== "D"));
      },
    ),
  );
});

test("after failed steps the run ends, unless the other members can find a leader", () => {
  const exists = { kind: "exists", members: ["m1", "m2", "m3"] } as const;
  const failed = (isActive: boolean, ...names: string[]) =>
    names.map((name) => ({ name, survey: { isActive } }));

  assert.ok(canAssemble(exists, failed(true, "m1", "m2")));
  assert.ok(canAssemble(exists, failed(false, "m1", "m4")));
  assert.not(canAssemble(exists, failed(true, "m1", "m2", "m3")));
  assert.not(canAssemble(exists, failed(false, "m1", "m2")));
  assert.ok(canAssemble({ kind: "found", on: "m1" }, []));
  assert.not(canAssemble({ kind: "found", on: "m1" }, failed(false, "m2")));
});

test("members that could not be inspected are no reason to give up the state directory", () => {
  assert.not.match(JSON.stringify(planQuorum("C", "done", [], ["m1"])), "state directory");
});

test.run();
