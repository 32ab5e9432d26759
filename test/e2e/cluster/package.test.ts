import { execFile } from "node:child_process";
import { copyFileSync, readdirSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, testUnless } from "../../needs.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// What a person without npm does: install the Debian package, and make the machine a cluster.

const rig = await openTestRig(import.meta.url, { machines: 1 });
const [machine] = rig.machines as unknown as [Machine];
const shared = rig.storage.directory;
const root = fileURLToPath(new URL("../../..", import.meta.url));
const service = "[Service]\nExecStart=/bin/sleep infinity\n";

test("the Debian package brings all that flotillactl and a member need", async () => {
  const arch = process.arch === "arm64" ? "arm64" : "amd64";
  const env = { ...process.env, OUT: shared, DEB_OPTIONS: "-Zgzip -z1" };
  await promisify(execFile)("sh", ["src/build/package.sh", arch], { cwd: root, env });

  const [deb = ""] = readdirSync(shared).filter((name) => name.endsWith(".deb"));
  await machine.exec("sh", "-c", "umount /usr/local/bin/node; rm -f /usr/local/bin/node");
  await machine.exec("dpkg", "-i", "--force-depends", `/srv/nas/${deb}`);

  copyFileSync(rig.keyFile, `${shared}/key`);
  const listed = `name = "m1"\naddress = "${machine.address}"\nmember = true\nclock_ppm = 500\n`;
  writeFileSync(
    `${shared}/cluster.toml`,
    `name = "one"\n[ssh]\nidentity = "/root/key"\n[[machine]]\n${listed}`,
  );

  writeFileSync(`${shared}/a.service`, service);
  await machine.exec("sh", "-c", "cp /srv/nas/cluster.toml /srv/nas/key /root; chmod 600 /root/key");
  await machine.exec("sh", "-c", "cd /root && flotillactl bootstrap cluster.toml --yes");
  await machine.exec("flotillactl", "start", "/srv/nas/a.service");
  assert.match(await machine.exec("flotilla", "list-units"), /a\.service.*active/);
  assert.match(
    await machine.exec("flotillactl", "render", "redis.service"),
    "ExecStart=/usr/bin/redis-server",
  );
  assert.match(await machine.exec("sh", "-c", "dpkg -L flotilla"), "/usr/share/man/man1/flotillactl.1.gz");
  assert.match(await machine.exec("ls", "/usr/share/doc/flotilla/docs/"), "tutorial.md");
});

testUnless(missing("g++", "/usr/include/systemd/sd-journal.h"))(
  "the member logs through systemd-journald",
  async () => {
    const pid = (await machine.exec("systemctl", "show", "flotillad", "-P", "MainPID")).trim();
    await machine.exec("journalctl", "--sync");

    assert.match(
      await machine.exec("journalctl", "FLOTILLA_UNIT=a.service", `_PID=${pid}`),
      "a.service placed on",
    );
  },
);

test.run();
