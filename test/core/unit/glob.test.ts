import * as fc from "fast-check";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { isMalformedGlob, matchGlob } from "../../../src/core/unit/glob.ts";

const cases: [pattern: string, matching: string[], others: string[]][] = [
  ["", [""], ["db"]],
  ["db.service", ["db.service"], ["db-service", "db.services", "DB.service"]],
  // A star matches any text without a slash.
  ["*", ["", "cron.timer"], ["eu/west"]],
  ["*.timer", ["cron.timer", "cron.timer.timer"], ["cron.timer.d"]],
  ["web*", ["web", "web@1"], ["myweb", "web1/log"]],
  ["eu-*/rack1", ["eu-west/rack1"], ["eu-west/hall/rack1"]],
  ["*-*@*.*/log", ["shop-web@1.service/log", "my-shop-web@1.2.socket/log"], ["shop-web@1.d/old/log"]],
  ["*-v?-*.mount", ["srv-var-v10-v2-data.mount"], ["srv-var-v10-v2-data.swap", "srv-v10-data.mount"]],
  ["app-hellodb@*.service", ["app-hellodb@1.service", "app-hellodb@.service"], ["app-hellodb.service"]],
  // A question mark or a class matches one code point.
  ["db?1", ["db@1", "db🚢1"], ["db1", "db--1", "db/1"]],
  ["db@[13]", ["db@1", "db@3"], ["db@2", "db@13"]],
  ["db@[2-47]", ["db@2", "db@3", "db@4", "db@7"], ["db@1", "db@5"]],
  ["db@[^1]", ["db@2", "db@🚢"], ["db@1", "db@"]],
  ["db@[^1-3]", ["db@0", "db@4"], ["db@2"]],
  ["*[à-ü]*", ["zürich", "orléans"], ["ZÜRICH", "bern"]],
  // A backslash quotes, also in a class.
  ["web@\\*", ["web@*"], ["web@", "web@1"]],
  ["srv\\\\x2d*", ["srv\\x2ddata"], ["srvx2ddata"]],
  ["db[1\\-3\\]]", ["db-", "db]", "db3"], ["db2"]],
];

test("stars, question marks, classes and backslashes match as in fleet", () => {
  for (const [pattern, matching, others] of cases) {
    assert.equal(
      [...matching, ...others].filter((name) => matchGlob(pattern, name)),
      matching,
      pattern,
    );
  }
});

test("a malformed pattern matches nothing", () => {
  for (const pattern of ["db[", "db[1", "db[]1]", "db[^]", "db[-1]", "db[1-]", "db[1-3-5]", "db\\"]) {
    assert.ok(isMalformedGlob(pattern), pattern);
    for (const name of [pattern, "db", "db1", "db-", "db]"]) assert.not.ok(matchGlob(pattern, name), pattern);
  }
});

test("a name without special characters matches itself only", async () => {
  const plain = fc.string().filter((text) => !/[*?[\\]/.test(text));
  await fc.assert(fc.property(plain, plain, (one, other) => matchGlob(one, other) === (one === other)));
});

test("no pattern takes long or throws", async () => {
  assert.is(matchGlob(`${"*a".repeat(100)}b`, "a".repeat(250)), false);

  await fc.assert(
    fc.property(fc.string(), fc.string(), (pattern, name) => typeof matchGlob(pattern, name) === "boolean"),
  );
});

test.run();
