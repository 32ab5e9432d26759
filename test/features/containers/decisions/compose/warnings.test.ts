import { test } from "uvu";
import * as assert from "uvu/assert";
import { summarizeWarnings } from "../../../../../src/features/containers/decisions/compose/warnings.ts";
import { convert, web } from "./project.ts";

const summarize = (files) => summarizeWarnings(convert(files).findings).map(({ message }) => message);

// Each # stands for the name of a service.
const ordinary = [
  ["logging: { driver: none }", "two"],
  ["volumes: [./#:/jobs]", "two"],
  ["volumes: [./#.conf:/conf]", "./two.conf"],
  ["command: run $#", "two"],
  ["ports: [8000-8010:80]", "two"],
];

const serious = [
  ["volumes: [./no-#:/plugins:ro]", "no-two"],
  ["volumes: [./no-#.conf:/a.conf]", "no-two.conf"],
  ["ports: [192.0.2.1:80:80]", "two"],
  ["ports: [127.0.0.1:80:80]", "two"],
  ["security_opt: [no-new-privileges]", "two"],
  [
    "environment: [VIRTUAL_HOST=#.test]",
    "two (x-flotilla: { routes: [two.test], port: 80 }, if it listens on port 80)",
  ],
  ["command: ask 127.0.0.11", "two"],
  ["volumes: [#:/data]", "volumes.two"],
  ["volumes: [/srv/#:/data]", "/srv/two"],
  ["volumes: [/var/run/docker.sock:/var/run/docker.sock]", "two"],
];

for (const kind of [...ordinary, ...serious]) {
  test(`two services with ${kind[0]} draw one warning`, () => {
    const names = ["one", "two"];
    const services = names.map((name) => `  ${name}: { image: app, ${kind[0].replace("#", name)} }\n`);
    const messages = summarize({
      "compose.yaml": `services:\n${services.join("")}  last: { image: app, develop: {}, volumes: [/data] }
volumes: { one: { external: true }, two: { external: true } }`,
      ...Object.fromEntries(names.flatMap((name) => ["/job", ".conf"].map((end) => [name + end, "x"]))),
    });
    assert.is(messages.length, 2, messages.join("\n"));
    assert.match(messages[serious.includes(kind) ? 1 : 0], `(also for ${kind[1]})`);
  });
}

test("other warnings keep their places and their order", () => {
  const warnings = ["b.service:1", "a.service:1"].map((at) => ({ at, message: "Alias= is ignored" }));
  assert.equal(summarizeWarnings(warnings), warnings);
});

test("a loopback port draws no warning if clients have another way in, or the project cannot move", () => {
  for (const rest of [
    "    x-flotilla: { routes: [shop.test] }",
    "  front: { image: app, ports: [80:80] }",
    "  front: { image: app, network_mode: host }",
    `x-flotilla: { machine: ${"a".repeat(32)} }`,
  ]) {
    assert.equal(summarize({ "compose.yaml": web("ports: [127.0.0.1:81:81]") + rest }), []);
  }
});

test("a directory that makes the project stateful gets one warning", () => {
  const warnings = summarize({ "compose.yaml": web("volumes: [./home:/home]"), "home/a": "text" });
  assert.is(warnings.length, 1);
  assert.match(warnings[0], "stateful, only for ./home");
});

test.run();
