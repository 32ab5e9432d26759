import { test } from "uvu";
import * as assert from "uvu/assert";
import { affectsHealth } from "../../../src/api/contract/problem.ts";
import { judgeReading } from "../../../src/features/mesh/decisions.ts";
import { meshFilterProblems } from "../../../src/features/mesh/routes.ts";
import { parseReading } from "../../../src/features/mesh/scripts/hooks.ts";

const peer = `config [Peer]
config PublicKey = key2
config AllowedIPs = 10.77.0.2/32
config Endpoint = 192.0.2.2:7400
`;

const inForce = `${peer}setting installed\nblocks 0.0.0.0/0\nadmits 192.0.2.2/32\n`;
const traffic = (dropped: number, received: number) =>
  `${inForce}dropped ${dropped}\ntransfer key2\t${received}\t9\n`;

/** The problems after these readings of m1. */
function problemsAfter(...outputs: string[]) {
  const { fault } = outputs.reduce((last, output) => judgeReading(parseReading(output), last), undefined);
  const machines = [
    { id: "1", name: "m1", address: "10.77.0.1", meshFilter: fault },
    { id: "2", name: "m2", address: "10.77.0.2" },
  ];

  return [...meshFilterProblems(machines)].map((found) => [found.summary, affectsHealth(found)]);
}

test("a filter is missing unless it is in force, declined, or has no peer to admit", () => {
  assert.equal(problemsAfter(`${peer}setting installed\n`), [["the mesh's filter on m1 is missing", true]]);
  assert.equal(problemsAfter(peer), [["the mesh has no filter on m1", false]]);

  for (const output of [inForce, `${peer}setting declined\n`, ""]) {
    assert.equal(problemsAfter(output), []);
  }
});

test("a peer is blocked if it has no policy, or stays silent while packets are dropped", () => {
  const blocked = [["the mesh's filter on m1 seems to block m2", true]];
  assert.equal(problemsAfter(inForce.replace("192.0.2.2/32", "192.0.2.9/32")), blocked);
  assert.equal(problemsAfter(traffic(0, 5), traffic(3, 5), traffic(6, 5)), blocked);

  assert.equal(problemsAfter(traffic(0, 5), traffic(3, 5)), [], "it has not been sent a datagram yet");
  assert.equal(problemsAfter(traffic(0, 5), traffic(3, 5), traffic(6, 7)), [], "the packets are a copy's");
  assert.equal(problemsAfter(traffic(9, 5), traffic(9, 5), traffic(9, 5)), [], "it is idle or off");
});

test.run();
