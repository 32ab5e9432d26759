import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openDisk } from "../../src/core/raft/disk.ts";
import { withReserve } from "../../src/core/raft/reserve.ts";
import { refuseIfFull } from "../../src/daemon/leadership.ts";
import { missing, testUnless } from "../needs.ts";
import { waitUntil } from "../tools/rig/process.ts";

/** Members without a number do not answer. */
function check(...freeMib: (number | undefined)[]) {
  const voters = freeMib.map((_, n) => `m${n + 1}`);
  const reports = voters.flatMap((member, n) =>
    freeMib[n] === undefined ? [] : [[member, { disk: { path: "/data", freeBytes: freeMib[n] << 20 } }]],
  );
  refuseIfFull(voters, new Map(reports));
}

test("definitions are refused only if a quorum needs a member whose disk is full", () => {
  check(100, 100, 0);
  check(100, undefined, undefined);
  assert.throws(() => check(100, 0, 1), /no space left in \/data on member m2, \/data on member m3$/);
  assert.throws(() => check(100, undefined, 0), /member m3$/);
  assert.throws(() => check(0), /member m1$/);
});

test("definitions that need several entries are refused unless all of them fit", () => {
  const reports = new Map([["m1", { disk: { path: "/data", freeBytes: 10 << 20 } }]]);
  refuseIfFull(["m1"], reports, 9 << 20);
  assert.throws(() => refuseIfFull(["m1"], reports, 11 << 20), /member m1$/);
});

testUnless(missing("fallocate"))(
  "the reserve follows the end of the log, and does not change its size",
  async () => {
    const path = mkdtempSync(`${tmpdir()}/flotilla-reserve-`);
    const warnings = [];
    const disk = withReserve(openDisk(path), (_, message) => warnings.push(message));
    await disk.replace("log", Buffer.alloc(0));

    const file = await disk.append("log");

    const untilAllocated = (mib: number) =>
      waitUntil(
        30_000,
        `${mib} MiB`,
        () => warnings.length > 0 || statSync(`${path}/log`).blocks * 512 >= mib << 20,
      );

    try {
      await untilAllocated(16);
      file.write(Buffer.alloc(1 << 20, 1));
      await untilAllocated(17);
      assert.equal(warnings, []);
      assert.is(statSync(`${path}/log`).size, 1 << 20);
    } finally {
      await file.close();
      rmSync(path, { recursive: true });
    }
  },
);

test.run();
