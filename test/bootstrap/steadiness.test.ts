// The machines of fake/ are upgraded while their cluster is disturbed.
import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { FORMER_RELEASE } from "./fake/cluster.ts";
import { createFleet, type Fleet, listed } from "./fake/fleet.ts";

const members = ["m1", "m2", "m3"];
const file = { machine: [1, 2, 3].map((number) => listed(number)) };
let fleet: Fleet;

test.before.each(async () => {
  fleet = createFleet();
  await fleet.run(file);

  for (const name of members) {
    Object.assign(fleet.machine(name).state, { release: FORMER_RELEASE, running: FORMER_RELEASE });
  }
});

test.after.each(() => fleet.end());

const upgraded = () => members.filter((name) => fleet.machine(name).state.running !== FORMER_RELEASE);

/** Edits the answers of a route while `isDisturbed` holds. Both get the number of the answer. Returns the end of the disturbance. */
function disturb(route: string, edit, isDisturbed = (_count: number) => upgraded().length > 0) {
  const { routes } = fleet.cluster;
  const answer = routes[route];
  let count = 0;

  routes[route] = () => (isDisturbed(++count) ? edit(answer(), count) : answer());
  return () => void (routes[route] = answer);
}

const elect = (answer, count) => ({ ...answer, term: count });

const disturbances = {
  "the members have held an election": ["GET version", elect],
  "the leader has lost contact with a machine": [
    "GET events",
    (_, count) => ({ events: [{ kind: "suspect", machine: fleet.machine("m3").id, at: count }] }),
  ],
  "a member has failed or returned": [
    "GET members",
    (answer, count) => ({ members: [...answer.members, { id: `other.${count}`, status: "down" }] }),
  ],
  "not ready: m3": [
    "GET machines",
    ({ machines }, count) => ({
      machines: machines.map((one) => (one.name === "m3" && count % 2 ? { ...one, status: "suspect" } : one)),
    }),
  ],
  "its status is unknown": ["GET events", () => ({ error: { code: "internal", message: "overloaded" } })],
} as const;

for (const [sign, [route, edit]] of Object.entries(disturbances)) {
  test(`the upgrade stops after one member, and resumes later, if ${sign}`, async () => {
    const end = disturb(route, edit);
    const { failures } = await fleet.run(file);

    assert.equal(upgraded(), ["m2"]);
    assert.match(failures[0].message, `the cluster is not steady, and could lose its quorum: ${sign}`);
    assert.not.match(failures[1].hint, /\bm\d\b/, "the hint blames no machine");

    end();
    assert.equal((await fleet.run(file)).failures, []);
    assert.equal(upgraded(), members);
  });
}

test("the former leader is not restarted if its successor is not steady", async () => {
  const hasHandedOver = () => fleet.cluster.routes["GET members"]().members[0].role !== "leader";
  disturb("GET version", elect, hasHandedOver);

  assert.match((await fleet.run(file)).failures[0]?.message ?? "", "not steady");
  assert.equal(upgraded(), ["m2", "m3"]);
});

test("the former leader is not restarted if another member has stayed down since the handover", async () => {
  const members = fleet.cluster.routes["GET members"];
  const isLast = ({ id }) => id.startsWith("m3");
  const fail = (answer) => ({
    members: answer.members.map((one) => (isLast(one) ? { ...one, status: "down" } : one)),
  });

  disturb("GET members", fail, () => members().members[0].role !== "leader");

  assert.match((await fleet.run(file)).failures[0]?.message ?? "", "would lose quorum");
  assert.equal(upgraded(), ["m2", "m3"]);
});

test("a disturbance that passes only delays the upgrade", async () => {
  let left = 5;
  disturb("GET version", elect, () => upgraded().length > 0 && left-- > 0);

  assert.equal((await fleet.run(file)).failures, []);
  assert.equal(upgraded(), members);
});

test("a machine that was lost before does not hold up the upgrade, even if it comes and goes", async () => {
  fleet.cluster.enrolled.set("4".repeat(32), {
    id: "4".repeat(32),
    name: "m4",
    address: "192.0.2.4",
    status: "lost",
  });
  disturb("GET events", (_, count) => ({
    events: [{ kind: "suspect", machine: "4".repeat(32), at: count }],
  }));

  assert.equal((await fleet.run(file)).failures, []);
  assert.equal(upgraded(), members);
});

test.run();
