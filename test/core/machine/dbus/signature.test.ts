import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseSignature } from "../../../../src/core/machine/dbus/value.ts";

test("a signature is a row of complete types", () => {
  assert.equal(parseSignature(""), []);

  const [s, v] = [
    { code: "s", boundary: 4 },
    { code: "v", boundary: 1 },
  ];
  assert.equal(parseSignature("sa{sv}"), [
    s,
    { code: "a", boundary: 4, element: { code: "{", boundary: 8, members: [s, v] } },
  ]);
  assert.equal(parseSignature("(vs)"), [{ code: "(", boundary: 8, members: [v, s] }]);
});

test("anything else is malformed", () => {
  const wrong = [
    "a",
    "()",
    "(s",
    "s)",
    "{sv}",
    "a{s}",
    "a{vs}",
    "a{svs}",
    "h",
    "Z",
    "a".repeat(66),
    "s".repeat(256),
  ];

  for (const signature of wrong) {
    assert.throws(
      () => parseSignature(signature),
      (error: { code?: string }) => error.code === "dbus-malformed",
      signature,
    );
  }
});

test.run();
