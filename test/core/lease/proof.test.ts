import { test } from "uvu";
import * as assert from "uvu/assert";
import { describeProof } from "../../../src/core/cluster/placement-history.ts";
import { type Proof, proofSchema } from "../../../src/core/lease/proof.ts";

const seen = { machine: "m2", bootId: "b1" };

const proofs: readonly [Proof, string][] = [
  [{ kind: "stopped", ...seen }, "systemd on m2 acknowledged the stop"],
  [{ kind: "new-boot", ...seen, now: "b2" }, "machine m2 rebooted (boot ID b2) and is not running the unit"],
  [{ kind: "fence-device", ...seen, device: "ipmi-2" }, "ipmi-2 reported that machine m2 is powered off"],
  [
    { kind: "lease-bound", ...seen, since: "suspicion", waitedMs: 5_040 },
    "the lease of m2 has expired: 5.0 s since the machine became suspect",
  ],
  [
    { kind: "operator", ...seen, operator: "ada", earlyMs: 1_250 },
    "ada confirmed that machine m2 is down, 1.3 s before the failover delay ended",
  ],
];

test("each proof survives the log and reads as a sentence", () => {
  for (const [proof, sentence] of proofs) {
    assert.equal(proofSchema.parse(JSON.parse(JSON.stringify(proof))), proof);
    assert.is(describeProof(proof), sentence);
  }
});

test("silence is no proof", () => {
  assert.throws(() => proofSchema.parse({ kind: "unreachable", ...seen }));
});

test.run();
