import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { noFailures, oneMore, reconnectDelayMs } from "../../../../src/core/machine/ssh/budget.ts";
import { FlotillaError } from "../../../../src/util/error.ts";

const after = (count, code = "") => ({ count, code });

test("the delay doubles, up to three seconds", () => {
  assert.equal(
    [0, 1, 2, 3, 4, 5, 6, 7, 1000].map((count) => reconnectDelayMs(after(count), 0.5)),
    [37.5, 75, 150, 300, 600, 1200, 2250, 2250, 2250],
  );
});

test("chance takes away half of it at most", async () => {
  await fc.assert(
    fc.property(fc.nat(), fc.double({ min: 0, max: 1, noNaN: true, maxExcluded: true }), (count, random) => {
      const full = 2 * reconnectDelayMs(after(count), 0);
      const delayMs = reconnectDelayMs(after(count), random);
      assert.ok(delayMs >= full / 2 && delayMs <= full && full <= 3000);
    }),
  );
});

test("logins that fail again and again are further apart than the penalty that sshd has for each", () => {
  const refused = new FlotillaError("machine-auth-failed", "");
  let failures = noFailures;
  const delays = [1, 2, 3, 4].map(() => reconnectDelayMs((failures = oneMore(failures, refused)), 0));
  assert.equal(delays, [50, 100, 5_000, 5_000]);
  assert.is(reconnectDelayMs(after(3, "machine-unreachable"), 0), 200);
});

test.run();
