import { appendFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { addressesOf, LIMIT_MS, openPublicSite } from "../fixtures/public-site.ts";

const { rig, cluster, bootstrap, dns, ca, names, directory, untilIssued } = await openPublicSite(
  import.meta.url,
  4,
);

const members = rig.machines.slice(0, 3);

async function untilPublished(machines) {
  const wanted = addressesOf(machines).join();
  for (const name of names) {
    await waitUntil(
      LIMIT_MS,
      `${name} has ${wanted}`,
      async () => (await dns.addressesOf(name)).join() === wanted,
    );
  }
}

test("names without records get them, and then their certificates", async () => {
  appendFileSync(
    `${directory}/flotilla.toml`,
    `[[render]]\ntemplate = "dns-records.service"\nset = { hosts = ${JSON.stringify(names)}, server = "${rig.hostAddress}", ttl_s = 10 }\n`,
  );

  await cluster.expect("apply", directory);
  await untilIssued(members);
  await untilPublished(members);
});

test("the updater's machine loses power just after issuance, leaves DNS, and returns with certificates", async () => {
  const victim = await cluster.home("dns-records.service");
  await victim.vanish();
  await untilPublished(members.filter((machine) => machine !== victim));
  await victim.boot();
  await untilIssued([victim]);
  await untilPublished(members);
});

test("a fourth machine is published when it has its certificates", async () => {
  const { failedValidations } = ca.counts();
  await bootstrap(4);
  await untilPublished(rig.machines);
  for (const name of names) assert.ok(await ca.serialAt(rig.machines[3].address, name));
  assert.is(ca.counts().failedValidations, failedValidations);
});

test("a planned reboot withdraws the address while its proxy still answers", async () => {
  const machine = await cluster.home("dns-records.service");
  const bootId = machine.bootId();
  await cluster.expect("machine", "reboot", "--no-block", machine.name);
  await untilPublished(rig.machines.filter((other) => other !== machine));
  assert.ok(await ca.serialAt(machine.address, names[0]));
  assert.is(machine.bootId(), bootId);

  await untilPublished(rig.machines);
  assert.is.not(machine.bootId(), bootId);
});

test("a key that the name server rejects is rolled back", async () => {
  writeFileSync(`${directory}/dns.key`, 'key "updates" { algorithm hmac-sha256; secret "AAAA"; };\n');
  const { code, stdout, stderr } = await cluster.ctl(["apply", directory]);
  assert.is.not(code, 0);
  assert.match(stdout + stderr, /rolled back/i);
  assert.match(await cluster.expect("journal", "--lines=100", "dns-records.service"), "BADSIG");
});

test.run();
