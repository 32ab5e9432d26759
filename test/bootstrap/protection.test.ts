import { test } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../src/api/client/client.ts";
import { askReady, reportLostProtection } from "../../src/bootstrap/protection.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { systemClock } from "../../src/util/clock.ts";
import { served } from "../api/served.ts";

const service = (fleet = "") => `[Service]\nExecStart=/bin/x\n[X-Fleet]\n${fleet}\n`;

/** The warnings if a.service loses its failover target. `whileWaiting` runs in place of each pause. */
async function warningsOf(whileWaiting) {
  const cluster = await served(["m1", "m2"]);
  try {
    let nowMs = 0;

    const after = (_, wake) => {
      nowMs += 20_000;
      whileWaiting(cluster).then(wake);
    };

    const { signal } = new AbortController();
    const run = {
      signal,
      clock: { now: () => nowMs, after },
      report: createReport(() => {}, 0),
      progress: () => {},
    };

    const client = createClient({
      endpoint: { kind: "unix", path: cluster.socket },
      clock: systemClock,
      signal,
    });

    await cluster.start({
      "a.service": service(),
      "b.service": service(),
      "pinned.service": service("MachineID=m2"),
    });

    const before = await askReady(run, client);
    await cluster.start({ "a.service": service(`MachineID=${cluster.home("a.service")}`) });
    await reportLostProtection(run, client, before);
    return run.report.warnings.map(({ message }) => message).join("\n");
  } finally {
    await cluster.end();
  }
}

test("only a service that has lost its failover is reported, with the reason", async () => {
  assert.match(
    await warningsOf(async () => {}),
    /^after the upgrade, a.service would no longer survive .*MachineID=.*$/,
  );
});

test("a loss that passes is not reported", async () => {
  assert.is(await warningsOf((cluster) => cluster.start({ "a.service": service() })), "");
});

test.run();
