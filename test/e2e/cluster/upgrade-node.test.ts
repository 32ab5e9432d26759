import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { startOf } from "../fixtures/scene.ts";

// The latest release ran on Node 24: as the system's Node on m1, and as bootstrap's own on m2, which also lacks libatomic.

const { rig, old, current, upgrade, write, clusterFile, cluster } = await openFormerRelease(import.meta.url);
const [m1, m2] = rig.machines;
const ownNode = "/usr/local/libexec/flotilla/node";
const unit = "idle.service";

execFileSync("npm", ["pack", "--silent", `node-linux-${process.arch}@24.24.0`], {
  cwd: rig.storage.directory,
});
execFileSync("apt-get", ["download", "libatomic1"], { cwd: rig.storage.directory, stdio: "ignore" });

const installNode24 = (machine, path) =>
  machine.exec(
    "sh",
    "-ec",
    `umount /usr/local/bin/node; rm /usr/local/bin/node; mkdir -p "$(dirname ${path})"
    tar -xzOf /srv/nas/node-linux-*.tgz package/bin/node >${path}; chmod 755 ${path}`,
  );

const runningNodes = () =>
  Promise.all(
    rig.machines.map(async (machine) => {
      const script = '"/proc/$(systemctl show --value -p MainPID flotillad)/exe" --version';
      return (await machine.exec("sh", "-c", script)).trim();
    }),
  );

test("the former release runs on Node 24", async () => {
  await installNode24(m1, "/usr/local/bin/node");
  await installNode24(m2, ownNode);
  await m2.exec(
    "sh",
    "-ec",
    `dpkg --purge redis-server redis-tools libatomic1; ldconfig
    mkdir /srv/apt; cd /srv/apt; cp /srv/nas/libatomic1_*.deb a.deb
    { dpkg-deb --field a.deb; printf 'Filename: ./a.deb\\nSize: %s\\nSHA256: %.64s\\n' $(stat -c %s a.deb) "$(sha256sum a.deb)"; } >Packages
    rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/srv/apt ./' >/etc/apt/sources.list`,
  );

  await old("bootstrap", clusterFile, "--yes");
  await old("start", write(unit, "[Service]\nExecStart=/bin/sleep infinity\n[X-Flotilla]\nExclusive=yes"));
  assert.equal(await runningNodes(), ["v24.24.0", "v24.24.0", process.version]);
});

test("the upgrade gives those members a supported Node, and restarts no service", async () => {
  const before = await startOf(await cluster.home(unit), unit);
  await upgrade();

  assert.equal(await runningNodes(), Array(3).fill(process.version));
  assert.equal(await startOf(await cluster.home(unit), unit), before);
  assert.is((await m1.exec("node", "--version")).trim(), "v24.24.0");
  for (const machine of rig.machines) assert.match(await machine.exec("flotillactl", "list-units"), unit);

  const { changes } = JSON.parse(await current("bootstrap", clusterFile, "--dry-run", "--json"));
  assert.equal(changes, []);
});

test.run();
