// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are Compose's variables
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Keys, keys } from "../../../../../src/features/containers/decisions/compose/keys.ts";
import { convert, web } from "./project.ts";

const environmentOf = (...given: Parameters<typeof convert>): string[] => {
  const { reports, text } = convert(...given);

  // parity.test.ts covers the warnings about values that Compose reads differently.
  assert.equal(
    reports.filter((one) => !one.includes("quote the value")),
    [],
  );
  return text("shop-web.env").split("\n").slice(0, -1);
};

test("scalars stay as they are written", () => {
  const file = web("environment: { A: 0123, B: 1e3, C: no, D: 22:22, E: 1.10, F: 'null', G: ~, H: '' }");
  assert.equal(environmentOf({ "compose.yaml": file }), [
    "A=0123",
    "B=1e3",
    "C=no",
    "D=22:22",
    "E=1.10",
    "F=null",
    "H=",
  ]);
});

test("interpolation has defaults, alternatives and nesting", () => {
  const cases = {
    "$SET ${SET}x $$SET $ $1": "s sx $SET $ $1",
    "${EMPTY:-d}|${EMPTY-d}|${UNSET-d}": "d||d",
    "${SET:+a}|${EMPTY:+a}|${EMPTY+a}|${UNSET+a}": "a||a|",
    "${UNSET:-${SET:-${UNUSED}}}}": "s}",
    "${UNSET:-{a}{b}}c": "{a}{b}c",
    "${SET:?message}": "s",
  };

  for (const [given, expected] of Object.entries(cases)) {
    const files = { "compose.yaml": web(`environment: ['A=${given}']`), ".env": "SET=other\nEMPTY=" };
    assert.equal(environmentOf(files, { SET: "s" }), [`A=${expected}`], given);
  }
});

test("a missing variable is reported with its line", () => {
  assert.equal(
    convert({ "compose.yaml": web("user: ${A}", "hostname: ${B:?set it}", "working_dir: /${") }).reports,
    [
      "warning compose.yaml:4 the variable A is not set, and counts as empty",
      "error compose.yaml:5 the variable B is required: set it",
      "error compose.yaml:6 invalid interpolation; write $$ for a dollar sign",
    ],
  );
});

test("environment files have quotes, comments and variables, and environment overrides them", () => {
  const files = {
    "compose.yaml": web(
      "env_file: [a.env, { path: b.env, format: raw }, { path: c.env, required: false }]",
      "environment: [Z=2, FROM]",
    ),
    "a.env": `\uFEFF# note\r\nexport A = a b # note\nB='$A\\n'\nC="$A\\t\\$\\"" # note\nD=x#y\nE= # note\nZ=1\n`,
    "b.env": 'R="$A"\n',
  };

  const expected = ["A=a b", "B=$A\\n", 'C=a b\t$"', "D=x#y", "E=", "Z=2", 'R="$A"', "FROM=client"];
  assert.equal(environmentOf(files, { FROM: "client" }), expected);
  assert.equal(convert({ ...files, "a.env": "A=1\n\nB='hunter2\n" }).reports, [
    "error a.env:3 expected NAME=VALUE, with all quotes closed",
  ]);
});

test("anchors, extends and an override file are merged", () => {
  const { values, text, reports } = convert({
    "base.yaml": "services: { base: { cap_add: [NET_ADMIN], environment: [A=0, E=5] } }",
    "compose.yaml": `x-common: &common { user: nobody, hostname: other, dns: 192.0.2.1 }\n${web(
      "<<: *common",
      "extends: { file: base.yaml, service: base }",
      "hostname: own",
      "command: a b",
      "environment: [A=1, B=2, C=3]",
      "ports: ['80:80']",
      "volumes: ['/a:/x:ro', '/b:/y:ro']",
    )}`,
    "compose.override.yaml": web(
      "command: [c]",
      "user: !reset",
      "dns: [192.0.2.2]",
      "environment: { B: 9, C: !reset null }",
      "ports: !override ['81:80']",
      "volumes: ['/c:/x:ro']",
    ),
  });
  assert.equal(reports, []);
  assert.is(text("shop-web.env"), "A=1\nE=5\nB=9\n");
  assert.equal(
    ["Exec", "User", "HostName", "DNS", "PublishPort", "Volume", "AddCapability"].map((key) =>
      values("shop-web.container", key),
    ),
    [["c"], [], ["own"], ["192.0.2.1", "192.0.2.2"], ["81:80"], ["/c:/x:ro", "/b:/y:ro"], ["NET_ADMIN"]],
  );
});

test("profiles select services, but the directories of all are known", () => {
  const files = {
    "compose.yaml": `${web()}  tool: { build: tool, profiles: [debug] }\n`,
    "tool/Dockerfile": "",
  };

  const { units, directories, reports } = convert(files);
  assert.not(units.includes("shop-tool.service"));
  assert.equal(directories, ["tool"]);
  assert.equal(reports, []);
  assert.ok(convert(files, { COMPOSE_PROFILES: "a,debug" }).units.includes("shop-tool.service"));
});

test("every unsupported key is reported at once, by name, file and line", () => {
  const files = {
    "compose.yaml": `${web("restrat: always", "logging: {}", "healthcheck: { test: a, colour: red }", "x-note: 1")}include: [a]\n`,
    "compose.override.yaml": web("runtime: wasm"),
  };
  assert.equal(
    convert(files).reports.map((line) => line.replace(/(supported|ignored): .*/, "$1")),
    [
      "error compose.override.yaml:4 services.web.runtime must be runc or crun or nvidia",
      "error compose.yaml:4 services.web.restrat is not supported; did you mean restart?",
      "warning compose.yaml:5 services.web.logging is ignored",
      "error compose.yaml:6 services.web.healthcheck.colour is not supported",
      "error compose.yaml:8 a does not exist",
    ],
  );
});

test("files that are malformed or expand without bound are refused, without their values", () => {
  const levels = Array.from({ length: 30 }, (_, i) => i);
  const cases: [Record<string, string>, RegExp][] = [
    [
      {
        "compose.yaml": `x-0: &a0 a\n${levels.map((i) => `x-${i + 1}: &a${i + 1} [*a${i}, *a${i}]\n`).join("")}`,
      },
      /exceeds 100000 values/,
    ],
    // The bracket is not closed, so the file has not been parsed.
    [{ "compose.yaml": `x: [${"a,".repeat(400_000)}` }, /exceeds 100000 values/],
    [{ "compose.yaml": "x: &a [*a]" }, /no anchor/],
    [{ "compose.yaml": `x: ${"[".repeat(60)}${"]".repeat(60)}` }, /nested more than 50/],
    [{ "compose.yaml": web("image: b") }, /:4 the key image appears twice/],
    [{ "compose.yaml": web("user: !hunter2") }, /:4 unknown YAML tag/],
    [{ "compose.yaml": web("user: *hunter2") }, /:4 the alias has no anchor/],
    [{ "compose.yaml": web('user: "hunter2') }, /invalid YAML/],
    [{ "compose.yaml": `${web()}---\n${web()}` }, /several documents/],
    [{ "compose.yaml": "" }, /at least one service/],
    [{ "compose.yaml": web("extends: web") }, /forms a cycle/],
    [{ "compose.yaml": web(), ".env": `A=hunter2\n${"A=$A$A\n".repeat(40)}` }, /more than 4 MiB/],
  ];

  for (const [files, expected] of cases) {
    const errors = convert(files).reports.filter((line) => line.startsWith("error"));
    assert.match(errors.join("\n"), expected);
    assert.not.match(errors.join("\n"), "hunter2");
  }
});

test("a file of version 1 is told where its services belong", () => {
  assert.equal(convert({ "compose.yaml": "chat:\n  image: a\nweb:\n  build: .\n" }).reports, [
    "error compose.yaml:1 chat is a service at the top level, as in version 1 of the format; put the services under services:",
  ]);
});

test("the line that replaces a Swarm constraint ties the project to that machine", () => {
  const constrained = web("deploy: { placement: { constraints: [node.hostname == m2] } }");
  const [, line] = /add (.*) at the top level/.exec(convert({ "compose.yaml": constrained }).reports[0]);
  const files = { "compose.yaml": web() + line };
  const machines = ["1", "2"].map((digit) => ({ id: digit.repeat(32), name: `m${digit}` }));

  assert.equal(convert(files, {}, {}, { machines }).values("shop.service", "MachineID"), [machines[1].id]);
  assert.match(
    convert(files, {}, {}, { machines: [machines[0]] }).reports.join("\n"),
    /^error .*the name or the ID/m,
  );
  assert.match(convert(files).reports.join("\n"), /^error .*render cannot look up a name/m);
  assert.is(convert({ "compose.yaml": web("deploy: { placement: 1 }") }).reports.length, 1);
});

test("the reference lists the keys of the table", () => {
  const page = readFileSync(new URL("../../../../../docs/reference/compose.md", import.meta.url), "utf8");
  const list = (names: readonly string[]): string => names.map((name) => `\`${name}\``).join(", ");
  for (const [scope, { supported, ignored = {} }] of Object.entries<Keys>(keys)) {
    assert.match(page, `\n| ${scope} | ${list(supported)} | ${list(Object.keys(ignored))} |\n`);
  }
});

test("a no-break space in the place of a space is named", () => {
  for (const text of [
    web("user:\u00a0www"),
    web("user:\u00a0www", "init: true"),
    web("user\u00a0: www"),
    web("\u00a0user: www"),
    "services:\n\n  web:\n    image:\u00a0nginx\n",
    "services:\n  web:\n    ports:\n      -\u00a080:80\n",
  ]) {
    assert.match(convert({ "compose.yaml": text }).reports.join("\n"), "compose.yaml:4 U+00A0 ", text);
  }

  const values = web('user: "a:\u00a0b"', "environment:", "  PRICE: 5\u00a0EUR");
  assert.not.match(convert({ "compose.yaml": values }).reports.join("\n"), "U+00A0");
});

test.run();
