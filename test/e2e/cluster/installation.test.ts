import { execFileSync, spawn } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { flotillactl, openCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { withoutDownloads } from "../fixtures/empty-registry.ts";

// Bootstrap outside the usual Debian setup: cloned machines, SSH certificates, and the file layout of Flatcar.

const rig = await openTestRig(import.meta.url, { machines: 2 });
const [member, clone] = rig.machines as unknown as [Machine, Machine];
const home = `${rig.directory}/operator`;
mkdirSync(home);
const shell = (script: string, machine = member) => machine.exec("sh", "-ec", script);
const keygen = (...args: string[]) => execFileSync("ssh-keygen", ["-q", ...args], { cwd: home });

const offline = { HOME: home, ...(await withoutDownloads(home)) };

function bootstrap(args: string[], machines = [member], env = {}) {
  const listed = machines.map(
    ({ name, address, hostKey }) =>
      `[[machine]]\nname = "${name}"\naddress = "${address}"\nhost_key = "${hostKey}"\nmember = ${name === "m1"}\n`,
  );
  writeFileSync(`${home}/cluster.toml`, `name = "rig"\n[ssh]\nuser = "ops"\n${listed.join("")}`);

  return start(flotillactl, ["bootstrap", `${home}/cluster.toml`, ...args], { ...offline, ...env });
}

/** A key that the member accepts only with its certificate. */
function certified(name: string, type: string, validity = "-1h:+1h"): string {
  keygen("-t", type, "-N", "", "-f", name);
  keygen("-s", "ca", "-I", name, "-n", "ops", "-V", validity, `${name}.pub`);
  return `${home}/${name}`;
}

const withKey = (file: string) => `--ssh-identity-file=${file}`;

test.before(async () => {
  keygen("-t", "ed25519", "-N", "", "-f", "ca");
  copyFileSync(`${home}/ca.pub`, `${rig.storage.directory}/ca.pub`);

  await shell(`cp /srv/nas/ca.pub /etc/ssh; echo TrustedUserCAKeys /etc/ssh/ca.pub >/etc/ssh/sshd_config.d/ca.conf
    systemctl restart ssh`);
});

test("machines with the same machine-id are named, and bootstrap exits", async () => {
  const id = (await shell("cat /etc/machine-id")).trim();
  await shell(`echo ${id} >/run/id; mount --bind /run/id /etc/machine-id`, clone);

  const { exitCode, stderr } = await bootstrap([withKey(rig.keyFile)], [member, clone]);
  assert.match(stderr, `same machine ID as m1: ${id}`);
  assert.is(exitCode, 1);
});

test("a certificate that only the agent holds logs in", async () => {
  const key = certified("in-agent", "ecdsa");
  const env = { SSH_AUTH_SOCK: `${home}/agent` };
  const agent = spawn("ssh-agent", ["-D", "-a", env.SSH_AUTH_SOCK], { stdio: "ignore" });

  try {
    await waitUntil(30_000, "the agent listens", () => existsSync(env.SSH_AUTH_SOCK));
    execFileSync("ssh-add", ["-q", key], { env: { ...process.env, ...env } });
    rmSync(key);

    const { exitCode, stderr } = await bootstrap(["--dry-run"], [member], env);
    assert.is(exitCode, 0, stderr);
  } finally {
    agent.kill();
  }
});

test("an expired certificate is reported, and a valid one does not bypass the pinned host key", async () => {
  const expired = await bootstrap(["--dry-run", withKey(certified("expired", "ed25519", "-2h:-1h"))]);
  assert.match(expired.stderr, /rejected all.*Permission denied/);

  const changed = await bootstrap(
    ["--dry-run", withKey(certified("valid", "ed25519"))],
    [{ ...member, hostKey: clone.hostKey }],
  );
  assert.match(changed.stderr, "the host key has changed");
  assert.equal([expired.exitCode, changed.exitCode], [1, 1]);
});

test("a member without Node and with a read-only /usr is installed, over a certificate login", async () => {
  await shell(`umount /usr/local/bin/node; rm /usr/local/bin/node; mount --bind /usr /usr; mount -o remount,bind,ro /usr
    runuser -u ops -- mkdir -p /home/ops/.ssh/authorized_keys.d`);

  const key = withKey(certified("operator", "ed25519"));
  const { exitCode, stderr } = await bootstrap([key]);
  assert.is(exitCode, 0, stderr);
  assert.match(await shell("/opt/bin/flotillactl list-machines"), member.address);
  assert.match(await shell("ls /opt/flotilla/current/docs"), "tutorial.md");

  // Flatcar does this at boot.
  await shell("cd /home/ops/.ssh; cat authorized_keys.d/* >authorized_keys");
  assert.match((await bootstrap([key])).stderr, "unchanged");

  await shell("rm /home/ops/.ssh/authorized_keys.d/flotilla");
  assert.match((await bootstrap([key])).stderr, "authorize the SSH key of m1");
  assert.match(await shell("cat /home/ops/.ssh/authorized_keys.d/flotilla"), "flotilla rig m1");
});

test("the journal finds the events of a unit by field, once, also after a restart", async () => {
  const { expect } = openCluster(rig);

  const placements = async (unit: string) =>
    (await shell(`journalctl -q -o cat -u flotillad FLOTILLA_UNIT=${unit} FLOTILLA_MACHINE_NAME=m1`)).match(
      /placed on/g,
    )?.length;

  for (const unit of ["a.service", "b.service"]) {
    writeFileSync(`${home}/${unit}`, "[Service]\nExecStart=/bin/sleep infinity\n");
    await expect("start", `${home}/${unit}`);

    await waitUntil(30_000, `${unit} is in the journal`, async () => (await placements(unit)) === 1);
    await shell("systemctl restart flotillad");
  }

  assert.is(await placements("a.service"), 1);
  const all = await shell("journalctl --sync; journalctl -o cat -u flotillad");
  assert.match(all, "received SIGTERM, stopping");
  assert.not.match(all, /timed out|SIGKILL/);
});

test.run();
