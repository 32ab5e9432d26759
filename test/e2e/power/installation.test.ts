import { execFileSync } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf } from "../../needs.ts";
import { areAllReady, bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { vanishTogether } from "../../tools/rig/machine.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { watchProcess } from "../../tools/rig/watch-process.ts";

// All machines lose power during and just after the first bootstrap, and the installation of an image from a registry on m1.

skipFileIf(rigAvailable() ?? missing("podman"));

const rig = await openPodmanRig({
  name: "test-power-installation",
  machines: 3,
  packages: ["docker-registry", "busybox-static"],
});

useOwnPodmanStorage(rig);
process.env["DOCKER_HOST"] = `unix://${rig.directory}/no-docker.sock`;
const [m1] = rig.machines as [Machine];
const [registry, context, site] = [`${m1.address}:5000`, rig.storage.directory, `${rig.directory}/site`];
const cluster = openCluster(rig);
const LIMIT_MS = 90_000;

mkdirSync(site);
await m1.exec("systemctl", "enable", "docker-registry");

await m1.exec(
  "sh",
  "-ec",
  "sed -i '/^auth:/,/path:/d' /etc/docker/registry/config.yml; cp /usr/bin/busybox /srv/nas",
);

for (const machine of rig.machines) {
  const settings = `[[registry]]\nlocation="${registry}"\ninsecure=true`;
  await machine.exec("sh", "-c", 'echo "$0" >/etc/containers/registries.conf.d/rig.conf', settings);
  await machine.sync();
}

/** Cuts the power when `writer` ends, which is before anything can sync its files; or else when the operation has succeeded. */
async function interrupt(operation: Promise<unknown>, writer?: RegExp): Promise<void> {
  if (writer) {
    assert.ok(await watchProcess(rig.machines, writer, LIMIT_MS, operation), `${writer} did not run`);
  } else {
    await operation;
  }

  await vanishTogether(rig.machines);
  await Promise.all(rig.machines.map((machine) => machine.boot()));
  await Promise.allSettled([operation]);
}

const untilReady = (): Promise<void> =>
  waitUntil(LIMIT_MS, "all machines are ready", () => areAllReady(cluster));

test("an interrupted bootstrap can be repeated, and a complete one needs no repetition", async () => {
  for (const writer of [/^ssh-keygen .*-t /, /^tar -x/, /^systemctl .*start .*flotillad/, undefined]) {
    await interrupt(bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 8000\n"), writer);
  }

  await untilReady();

  const plan = await cluster.expect(
    "bootstrap",
    `${rig.directory}/operator/cluster.toml`,
    "--dry-run",
    "--json",
  );
  assert.equal(JSON.parse(plan).changes, []);
});

/** Pushes a new image, and writes a unit for it. Returns the image's ID, and the checksum of its file /payload. */
async function publish(name: string): Promise<{ id: string; checksum: string }> {
  const podman = (...args: string[]): string =>
    execFileSync("podman", args, { encoding: "utf8", stdio: "pipe" });

  const [image, payload] = [`${registry}/${name}`, randomBytes(4 << 20)];
  writeFileSync(`${context}/payload`, payload);
  writeFileSync(`${context}/Containerfile`, "FROM scratch\nCOPY busybox payload /\n");

  const id = podman("build", "--quiet", "--tag", image, context).trim();
  podman("push", "--tls-verify=false", image);
  await m1.sync();

  writeFileSync(
    `${site}/${name}.container`,
    `[Container]\nImage=${image}\nNetwork=none\nStopTimeout=0\nExec=/busybox sleep 1d\n`,
  );
  return { id, checksum: createHash("sha256").update(payload).digest("hex") };
}

const moments: readonly [string, RegExp | undefined][] = [
  ["pull", /^podman pull .*:5000/],
  ["load", /^podman pull .*dir:/],
  ["apply", undefined],
];

for (const [name, writer] of moments) {
  test(`after a power cut at the end of ${name}, the image is intact on every machine`, async () => {
    const { id, checksum } = await publish(name);
    await interrupt(cluster.expect("apply", site), writer);
    await untilReady();
    if (writer) await cluster.expect("apply", site);

    for (const { exec } of rig.machines) {
      assert.match(
        await exec(
          "systemd-run",
          "--pipe",
          "--quiet",
          "podman",
          "run",
          "--rm",
          "--network=none",
          "--pull=never",
          id,
          "/busybox",
          "sha256sum",
          "/payload",
        ),
        checksum,
      );
    }
  });
}

test.run();
