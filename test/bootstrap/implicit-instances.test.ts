import "../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { warnOfImplicitInstances } from "../../src/bootstrap/implicit-instances.ts";
import { createReport } from "../../src/bootstrap/run.ts";

const service = (name: string, desired: string, line = "") => ({
  name,
  desired,
  text: `[Unit]\n${line}\n[Service]\nExecStart=/bin/a\n`,
});

const units = [
  service("queue@.service", "inactive"),
  service("queue@known.service", "loaded"),
  service("web@1.service", "launched", "Wants=queue@main.service queue@known.service getty@tty1.service"),
  service("web@2.service", "launched", "Upholds=queue@main.service"),
  service("stored.service", "inactive", "Wants=queue@other.service"),
];

async function warningsFor(call: () => Promise<object>): Promise<string[]> {
  const run = { signal: new AbortController().signal, report: createReport(() => {}, 0) };
  await warnOfImplicitInstances(run, { call, units: async () => ({ units }) });

  return run.report.warnings.map(({ message }) => message);
}

test("an upgrade from 0.10.0 names the instances that it installs", async () => {
  assert.equal(await warningsFor(async () => ({ formats: { inForce: 15 } })), [
    "the upgrade installs the implicit instance queue@main.service, which systemd can then start beside web@1.service, web@2.service",
  ]);
});

test("a cluster of 0.11.0 has them already", async () => {
  assert.equal(await warningsFor(async () => ({ formats: { inForce: 16 } })), []);
});

test("a cluster that does not answer is reported, and can still be upgraded", async () => {
  assert.match(
    (await warningsFor(() => Promise.reject(new Error("no leader")))).join(),
    /^cannot check .*no leader/,
  );
});

test.run();
