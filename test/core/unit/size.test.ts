import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formatCpu, formatSize, parseCpu, parseSize } from "../../../src/core/unit/values.ts";

test("sizes are systemd's, to the base 1024", () => {
  assert.is(parseSize("512"), 512);
  assert.is(parseSize("512M"), 512 * 1024 ** 2);
  assert.is(parseSize("1.5G"), 1.5 * 1024 ** 3);

  for (const wrong of ["", "M", "-1", "1 G", "1g", "1GB", "1e3", "9999999P"]) {
    assert.is(parseSize(wrong), undefined, wrong);
  }
});

test("a size is written short, and read back at most 5 % off", async () => {
  assert.is(formatSize(0), "0");
  assert.is(formatSize(512 * 1024 ** 2), "512M");
  assert.is(formatSize(1.5 * 1024 ** 3), "1.5G");

  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 2 ** 50 }), (bytes) => {
      const again = parseSize(formatSize(bytes)) ?? 0;
      assert.ok(Math.abs(again - bytes) <= bytes * 0.05, `${bytes} as ${formatSize(bytes)}`);
    }),
  );
});

test("cores, or percent of one", () => {
  assert.is(parseCpu("0.5"), 500);
  assert.is(parseCpu("50%"), 500);
  assert.is(parseCpu("250%"), 2500);
  assert.is(parseCpu("2"), 2000);

  for (const wrong of ["", "%", "-1", "half", "0,5"]) assert.is(parseCpu(wrong), undefined, wrong);
  assert.is(formatCpu(1500), "1.5");
});

test.run();
