import { test } from "uvu";
import * as assert from "uvu/assert";
import { describeEndpoints } from "../../../../src/features/apply/commands/endpoints.ts";

async function waitedMs(timeoutMs) {
  let nowMs = 0;
  const siteFaults = [{ origin: "https://shop.test", state: "pending", reason: "there is no certificate" }];

  const units = async ({ waitSeconds = 0 }) => {
    nowMs += waitSeconds * 1000;
    return { units: [{ siteFaults }] };
  };

  const web = { name: "shop-web.service", compose: {}, flotilla: { ports: [{ port: 80 }] } };
  await describeEndpoints({ client: { units }, clock: { now: () => nowMs } }, [web], timeoutMs);
  return nowMs;
}

test("the wait for a certificate ends after 45 s, or earlier with --timeout", async () => {
  assert.equal([await waitedMs(300_000), await waitedMs(10_000), await waitedMs(0)], [45_000, 10_000, 0]);
});

test.run();
