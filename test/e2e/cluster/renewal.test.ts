import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { ensureAuthority, ensureCertificate } from "../../../src/bootstrap/authority.ts";
import { flotillactl } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openScene, startOf } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 10000\n");
const { rig, expect } = scene;
const [file, state] = ["cluster.toml", "rig.flotilla"].map((name) => `${rig.directory}/operator/${name}`);
const read = (name: string) => readFileSync(`${state}/${name}`, "utf8");

async function bootstrap(status: number, ...args: string[]) {
  const { exitCode, stderr } = await start(flotillactl, ["bootstrap", file, ...args]);
  assert.is(exitCode, status, stderr);
  return stderr;
}

/** Restarts the members with certificates that end soon, and gives the operator one too. Returns their end. */
async function shortenCertificates(leftMs: number) {
  const endsMs = Date.now() + leftMs;
  const authority = { cert: read("ca.crt"), key: read("ca.key") };

  const issue = async (as: string, subject) => {
    const issued = await ensureCertificate(
      authority,
      subject,
      undefined,
      new Date(endsMs - 3650 * 86_400_000),
    );

    writeFileSync(`${state}/${as}.crt`, issued.cert);
    writeFileSync(`${state}/${as}.key`, issued.key);
    return [issued.cert, issued.key];
  };

  await issue("operator", { name: "the operator" });

  const install =
    'cd /etc/flotilla; printf %s "$0" >member.crt; printf %s "$1" >member.key; systemctl restart flotillad';

  await Promise.all(
    rig.machines.map(async ({ name, address, exec }) =>
      exec("sh", "-ec", install, ...(await issue(`member-${name}`, { name, address }))),
    ),
  );

  return endsMs;
}

test("expiry is a problem, and bootstrap renews expired certificates without restarting a service", async () => {
  const endsMs = await shortenCertificates(45_000);
  await scene.untilWhole();
  assert.match(await expect("cluster", "status"), /certificate of member m1\S+ expires in 0 days/);
  await expect(
    "start",
    scene.write("vital.service", "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes"),
  );

  const home = await scene.home("vital.service");
  const before = await startOf(home, "vital.service");
  await waitUntil(60_000, "the certificates have expired", async () => Date.now() > endsMs + 1_000);
  assert.match((await scene.refused("list-units")).stderr, "to renew the certificates");

  // The command fails on followers, which can no longer connect to the leader.
  for (const { exec } of rig.machines) {
    assert.match(await exec("sh", "-c", "flotillactl cluster status 2>&1 || true"), "expired on");
  }

  assert.match(await bootstrap(0), "renew the expired certificate");
  assert.not.match(await expect("cluster", "status"), /certificate|Maintenance/);
  assert.is(await startOf(home, "vital.service"), before);
});

test("they are also renewed after the members have lost their quorum", async () => {
  await shortenCertificates(-60_000);
  await bootstrap(0);
  assert.match(await expect("cluster", "status"), "3 of 3 up");
});

test("bootstrap accepts a new host key once the cluster has", async () => {
  const machine = rig.machines[2]!;
  writeFileSync(file, readFileSync(file, "utf8").replace(/^host_key.*\n/gm, ""));

  const replace = `key=$(sshd -T | sed -n 's/^hostkey \\(.*ed25519.*\\)/\\1/p'); rm -f "$key" "$key.pub"
    ssh-keygen -q -t ed25519 -N '' -f "$key"; systemctl restart ssh`;
  await machine.exec("sh", "-ec", replace);
  assert.match(await bootstrap(1, "--dry-run"), "impersonating");
  await expect("machine", "add", machine.address, "--yes");
  assert.match(await bootstrap(0), "which the cluster has accepted");
});

test("a second computer is told about tokens, and about its outdated state directory", async () => {
  assert.match(
    await bootstrap(1, "--yes", `--state-dir=${state}.new`),
    /token create.*invalidates every copy/,
  );

  cpSync(state, `${state}.old`, { recursive: true });
  const { cert, key } = await ensureAuthority("rig", undefined, new Date());
  writeFileSync(`${state}.old/ca.crt`, cert);
  writeFileSync(`${state}.old/ca.key`, key);
  assert.match(await bootstrap(1, `--state-dir=${state}.old`), "CA was replaced");
});

test.run();
