import { test } from "uvu";
import * as assert from "uvu/assert";
import { convert, web } from "./project.ts";

// Keys that would change the result if they were ignored.

const gpu = "deploy: { resources: { reservations: { devices: [{ capabilities: [gpu] }] } } }";

for (const [file, message] of [
  [web("deploy: { mode: global }"), "mode must be replicated"],
  [web("deploy: { mode: replicated-job }"), "mode must be replicated"],
  [web("deploy: { placement: { constraints: [node.role == worker] } }"), "with machine or metadata"],
  [web("deploy: { resources: { reservations: { generic_resources: [] } } }"), "with metadata"],
  [web("deploy: { update_config: { failure_action: stop } }"), "must be rollback, pause or continue"],
  [web("gpus: all"), "no GPU"],
  [web("runtime: nvidia", "devices: [/dev/fuse]"), "no GPU"],
  [web(gpu), "no GPU"],
  [web("hostname: mail", "domainname: example.org"), "full name in hostname"],
  [web("pre_start: [{ command: migrate }]"), "make each step a service"],
  [web("volumes: ['/var/run/docker.sock:/var/run/docker.sock']"), "remove the mount"],
  [web("dns: 127.0.0.11"), "Docker's DNS server"],
  [`${web()}x-flotila: { backup: true }`, "did you mean x-flotilla"],
  [`${web()}x-flotilla: { backup: true }`, "would save nothing"],
  [
    `${web("depends_on: { a: { condition: service_completed_successfully } }")}  a: { image: a, scale: 2 }`,
    "run that service once",
  ],
]) {
  test(`apply refuses ${JSON.stringify(file.slice(web().length))}`, () => {
    const refusals = convert({ "compose.yaml": file }).reports.filter((one) => !one.startsWith("warning"));
    assert.is(refusals.length, 1, refusals.join("\n"));
    assert.match(refusals[0], message);
  });
}

test("they are accepted where other keys have their effect", () => {
  for (const file of [
    web("deploy: { mode: replicated }"),
    web("gpus: all", "runtime: nvidia", "devices: [nvidia.com/gpu=all]"),
    web(gpu, "devices: [{ source: /dev/dri }]"),
    web("hostname: mail.example.org", "domainname: example.org"),
  ]) {
    assert.equal(convert({ "compose.yaml": file }).reports, []);
  }
});

test.run();
