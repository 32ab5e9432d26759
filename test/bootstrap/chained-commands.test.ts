import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { warnOfChainedCommands } from "../../src/bootstrap/chained-commands.ts";
import { createReport } from "../../src/bootstrap/run.ts";

async function warningsFor(listUnits: () => object[]): Promise<string> {
  const run = { signal: new AbortController().signal, report: createReport(() => {}, 0) };
  await warnOfChainedCommands(run, { units: async () => ({ units: listUnits() }) });
  return run.report.warnings.map(({ message }) => message).join("\n");
}

const service =
  (line: string, more = {}) =>
  () => [{ name: "a.service", isExclusive: true, text: `[Service]\nExecStart=/bin/a\n${line}\n`, ...more }];

const chained = "ExecStartPre=/bin/true ; -/usr/bin/podman run --rm localhost/none";

test("an upgrade warns of a container or a stop command after a semicolon", async () => {
  const expected = /^a\.service: podman run .*cannot move until the machine reboots.*--cgroups=split/;
  assert.match(await warningsFor(service(chained)), expected);

  const files = [
    { kind: "drop-in", name: "a.conf", mode: 0o644, isSecret: false, text: `[Service]\n${chained}\n` },
  ];
  assert.match(await warningsFor(service("", { files })), expected);

  const stop = "RemainAfterExit=yes\nExecStop=/bin/true ; /bin/ip address del 192.0.2.9/32 dev eth0";
  assert.match(await warningsFor(service(stop)), "the machine reboots");
});

test("it does not warn of other units", async () => {
  assert.is(await warningsFor(service(chained, { isExclusive: false })), "");
  assert.is(await warningsFor(service("ExecStartPre=/usr/bin/podman run localhost/none")), "");
  assert.is(await warningsFor(service("ExecStartPre=/bin/true ; /bin/true")), "");
});

test("a cluster that does not answer is reported, and can still be upgraded", async () => {
  const fail = () => {
    throw new Error("no leader");
  };

  assert.match(await warningsFor(fail), /^cannot check .*no leader/);
});

test.run();
