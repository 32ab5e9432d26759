import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formats } from "../../../src/core/format.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { release050 } from "../../released/release.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { startOf } from "../fixtures/scene.ts";

// Release 0.5.0, which pins nothing, runs containers whose images were loaded on m1 by hand. The cluster is upgraded, and later m2 joins.

skipFileIf(rigAvailable() ?? missing("podman"));

const { rig, operator, old, current, write, cluster } = await openFormerRelease(
  import.meta.url,
  [],
  () => openPodmanRig({ name: "test-images-upgrade", machines: 2, packages: ["busybox-static"] }),
  release050,
);

useOwnPodmanStorage(rig);
process.env["DOCKER_HOST"] = `unix://${rig.directory}/no-docker.sock`;
const [m1, m2] = rig.machines as [Machine, Machine];
const site = `${operator}/site`;
mkdirSync(site);

const clusterFile = (...machines: Machine[]) =>
  write(
    "cluster.toml",
    `name = "rig"\n[ssh]\nidentity = "${rig.keyFile}"`,
    "[lease]\nttl_ms = 20000 # outlasts a restart of the only member on a busy host",
    ...machines.map(
      ({ name, address }) =>
        `[[machine]]\nname = "${name}"\naddress = "${address}"\nmember = ${name === "m1"}`,
    ),
  );

// No registry runs on m1.
const images = { local: "localhost/hand", short: "hand", remote: `${m1.address}:5000/hand` };

const writeContainers = (version: string) => {
  for (const [name, image] of Object.entries(images)) {
    write(
      `site/${name}.container`,
      ...["[Container]", `Image=${image}`, "Network=none", "StopTimeout=0", "Exec=/busybox sleep 1d"],
      ...[`Environment=VERSION=${version}`, "[Service]", "SuccessExitStatus=137"],
    );
  }
};

const starts = () => Promise.all(Object.keys(images).map((name) => startOf(m1, `${name}.service`)));

async function apply(...options: string[]): Promise<string> {
  const { code, stdout, stderr } = await cluster.ctl(["apply", site, ...options]);
  assert.is(code, 0, stdout + stderr);
  return stdout + stderr;
}

test("neither the upgrade nor the next apply restarts a container", async () => {
  const load = `tar -cC /usr/bin busybox | podman import -q - ${images.local}; podman tag ${images.local} ${images.remote}`;
  await m1.exec("sh", "-ec", `${load}; tar -cf /srv/nas/busybox.tar -C /usr/bin busybox`);
  await old("bootstrap", clusterFile(m1), "--yes");
  writeContainers("1");
  await old("apply", site);

  const before = await starts();
  await current("bootstrap", clusterFile(m1));

  await waitUntil(
    30_000,
    "the newest format is in force",
    async () => (await cluster.client(m1).call("GET /v1/version")).formats.inForce === formats.max,
  );

  assert.match(await apply(), /^3 unchanged/);
  await current("start", ...Object.keys(images).map((name) => `${site}/${name}.container`));
  await current("export", `${operator}/exported`);
  assert.match(await current("apply", `${operator}/exported`), /^3 unchanged/);
  assert.equal(await starts(), before);
});

test("a changed container still runs an image that was loaded by hand", async () => {
  writeContainers("2");
  const output = await apply();
  for (const [name, image] of Object.entries(images)) {
    assert.match(output, `${image} is not pinned, so each machine needs its own copy`);
    assert.match(await m1.exec("podman", "exec", `systemd-${name}`, "/busybox", "env"), "VERSION=2");
  }
});

test("a machine that joins gets a pinned image, and runs it even after a prune", async () => {
  execFileSync("podman", ["import", "-q", `${rig.storage.directory}/busybox.tar`, images.local]);
  assert.match(await apply("--rerender"), "Uploaded");

  await current("bootstrap", clusterFile(m1, m2), "--yes");
  const names = () => m2.exec("podman", "images", "-n", "--format={{.Repository}}");
  const inStore = (...test: string[]) => m2.exec("find", "/var/lib/flotilla-artifacts", ...test);

  await waitUntil(
    60_000,
    "m2 has the image",
    async () => !!(await inStore("-name", "@image").catch(() => "")),
  );

  assert.match(await names(), "localhost/flotilla");
  assert.is(await inStore("-name", ".file", "-perm", "/077"), "");

  await m2.exec("podman", "system", "prune", "-af");
  assert.not.match(await names(), "localhost/flotilla");

  await current("move", "local.service");
  assert.match(await m2.exec("podman", "exec", "systemd-local", "/busybox", "env"), "VERSION=2");
});

test.run();
