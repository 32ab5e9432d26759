import { test } from "uvu";
import * as assert from "uvu/assert";
import { addressesOf, openPublicSite } from "../fixtures/public-site.ts";

const { rig, cluster, dns, ca, curl, names, directory, untilIssued } = await openPublicSite(
  import.meta.url,
  3,
);

test("three proxies obtain certificates for six names without a failed validation", async () => {
  dns.publish(names, addressesOf(rig.machines));
  const beganMs = Date.now();
  await cluster.expect("apply", directory);
  await untilIssued(rig.machines);
  console.log(`after ${Date.now() - beganMs} ms:`, ca.counts());
  for (const name of names) assert.is(await curl("--location", `http://${name}`), "hello");
  assert.is(ca.counts().failedValidations, 0);
});

test.run();
