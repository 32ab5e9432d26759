import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Parameters, resolveParameters } from "../../src/template/template.ts";
import { FlotillaError } from "../../src/util/error.ts";

const parameters: Parameters = {
  name: { type: "string", meaning: "a name" },
  port: { type: "integer", default: 6379, meaning: "a port" },
  quick: { type: "boolean", default: false, meaning: "speed" },
  where: { type: "path", default: "/mnt//data/", meaning: "a place" },
  after: { type: "unit[]", default: [], meaning: "units" },
};

const resolve = (given: Record<string, unknown>) => resolveParameters(parameters, given, "t.njk");

test("defaults, text from a command line, values from a file", () => {
  assert.equal(resolve({ name: "x" }), {
    name: "x",
    port: 6379,
    quick: false,
    where: "/mnt/data",
    after: [],
  });
  assert.equal(resolve({ name: "", port: "-1", quick: "on", where: "/", after: "a.service" }), {
    name: "",
    port: -1,
    quick: true,
    where: "/",
    after: ["a.service"],
  });
  assert.equal(resolve({ name: "x", port: 1, quick: true, after: ["a.service", "b.socket"] }).after, [
    "a.service",
    "b.socket",
  ]);
});

test("a command is a list, or one text that is split into words", () => {
  const words = (run: unknown) =>
    resolveParameters({ run: { type: "command", meaning: "what runs" } }, { run }, "t.njk")["run"];

  assert.equal(words("/bin/sleep %i"), ["/bin/sleep", "%i"]);
  assert.equal(words(`/bin/sh -c 'sleep 1; exit'`), ["/bin/sh", "-c", "sleep 1; exit"]);
  assert.equal(words(["/bin/echo", "a b"]), ["/bin/echo", "a b"]);

  for (const wrong of ["/bin/echo 'a", 7]) assert.throws(() => words(wrong), /is not of type/);
  assert.throws(() => words("a\nb"), /contains a line break/);
});

test("what is wrong, and what to do", () => {
  for (const [given, code, message, hint] of [
    [{}, "missing", "missing required parameter: name", "--set name=... (a name)"],
    [
      { name: "x", prt: "1", a: "2" },
      "unknown",
      "unknown parameter: prt, a",
      "valid parameters: name, port, quick, where, after",
    ],
    [{ name: "x", port: "6380x" }, "invalid", 'port="6380x" is not of type integer', "specify an integer"],
    [{ name: "x", port: 1.5 }, "invalid", "port=1.5 is not of type integer", "specify an integer"],
    [
      { name: "x", port: "99999999999999999999" },
      "invalid",
      'port="99999999999999999999" is not of type integer',
      "specify an integer",
    ],
    [{ name: "x", quick: "maybe" }, "invalid", 'quick="maybe" is not of type boolean', "specify yes or no"],
    [
      { name: "x", where: "../y" },
      "invalid",
      'where="../y" is not of type path',
      "specify an absolute path without .. components",
    ],
    [
      { name: "a\nExecStart=/bin/sh" },
      "invalid",
      "name contains a line break or another control character",
      "specify a single line; for several lines, use a list and a loop; in YAML, >- joins lines",
    ],
    [
      { name: ["a", "b"] },
      "invalid",
      'name=["a","b"] is not of type string',
      "specify a single line, and set the parameter only once",
    ],
    [
      { name: "x", after: ["a"] },
      "invalid",
      'after=["a"] is not of type unit[]',
      "specify a unit name with its type suffix, such as app.service",
    ],
  ] as const) {
    assert.throws(
      () => resolve(given),
      (error: unknown) =>
        error instanceof FlotillaError &&
        error.code === `template-parameter-${code}` &&
        error.message === message &&
        error.hint === hint &&
        error.at === "t.njk",
      message,
    );
  }
});

test("a name that every object has is no setting", () => {
  const odd: Parameters = { constructor: { type: "string", meaning: "odd" } };
  assert.throws(() => resolveParameters(odd, {}, "t"), /missing required parameter: constructor/);
});

test.run();
