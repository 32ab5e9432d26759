import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript, withDurableWrites } from "../../../src/util/shell-script.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

const rig = await openTestRig(import.meta.url, { machines: 1 });
const [machine] = rig.machines;
const sh = (script: string): Promise<string> => machine.exec("sh", "-ec", script);

const settings = { POLICY_FILE: "/usr/sbin/policy-rc.d", PENDING_FILE: "/var/lib/pending", LOCK_WAIT_S: 30 };

const files = {
  "packages.sh": withDurableWrites(shellScript("bootstrap/scripts/packages.sh", settings)),
  "app/DEBIAN/control":
    "Package: app\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: server\n",
  "other/DEBIAN/control":
    "Package: other\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: server\n",
  "app/DEBIAN/postinst":
    "#!/bin/sh\nsystemctl enable app; sync /etc\n! rm /run/hang || sleep infinity\necho made >/etc/app.conf\n",
  "app/usr/lib/systemd/system/app.service":
    "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n",
};

for (const [name, text] of Object.entries(files)) {
  mkdirSync(dirname(`${rig.storage.directory}/${name}`), { recursive: true });
  writeFileSync(`${rig.storage.directory}/${name}`, text, { mode: 0o755 });
}

// The package `other` is installed, and the source has a newer version of it.
await sh(`cd /srv/nas; dpkg-deb --build other; dpkg -i other.deb; sed -i 's/^Version: 1/Version: 2/' other/DEBIAN/control
for p in app other; do
  dpkg-deb --build $p >&2
  cat $p/DEBIAN/control; stat --printf 'Filename: ./%n\\nSize: %s\\nSHA256: ' $p.deb; sha256sum $p.deb | cut -c-64; echo
done >Packages
rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/nas ./' >/etc/apt/sources.list`);

await machine.sync();

test("an installation that a power cut has interrupted is completed, lasts, and leaves no server running", async () => {
  await sh("touch /run/hang; systemd-run sh /srv/nas/packages.sh install app");
  await waitUntil(
    60_000,
    "the package is being configured",
    async () => !(await sh("find /run -maxdepth 1 -name hang")),
  );

  await machine.kill();
  await machine.boot();
  assert.is(await sh("sh /srv/nas/packages.sh missing app"), "app\n");
  assert.is(await sh("sh /srv/nas/packages.sh install app other"), "app.service\n");
  assert.is(await sh("dpkg-query -W other"), "other\t1\n", "an installed package was upgraded");

  await machine.kill();
  await machine.boot();
  assert.is(await sh("sh /srv/nas/packages.sh missing app"), "");
  assert.is(await sh("cat /etc/app.conf; systemctl show -P UnitFileState app"), "made\ndisabled\n");
});

test.run();
