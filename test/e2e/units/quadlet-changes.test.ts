import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { importTools } from "../fixtures/commands.ts";

// Podman keeps a network or volume that exists, so these tests ask Podman what a changed file has done.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-quadlet-changes", machines: 1, packages: ["busybox-static"] });
const [machine] = rig.machines;
await importTools(rig.machines);
await machine.exec("mkdir", "/srv/a", "/srv/b");

const { expect, ctl } = await bootstrapCluster(rig);
const directory = `${rig.storage.directory}/app`;
mkdirSync(directory);

const write = (name: string, ...lines: string[]) =>
  writeFileSync(`${directory}/${name}`, `${lines.join("\n")}\n`);
const writeNetwork = (number: number) =>
  write("back.network", "[Network]", "Internal=true", `Subnet=10.99.${number}.0/24`);
const writeVolume = (device: string) =>
  write("data.volume", "[Volume]", `Device=${device}`, "Type=none", "Options=bind");
const address = () =>
  machine.exec(
    "podman",
    "inspect",
    "-f",
    "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}",
    "systemd-web",
  );

write("back.network", "[Network]");
writeVolume("/srv/a");
write(
  "web.container",
  "[Container]",
  "Image=localhost/tools",
  "Pull=never",
  "Network=back.network",
  "Volume=data.volume:/data",
  "Exec=sleep 1d",
  "StopTimeout=0",
);

test("a changed network is created again, also one that an earlier release created", async () => {
  await expect("apply", directory);
  await machine.exec("rm", "-r", "/var/lib/flotilla-networks");

  for (const number of [1, 2]) {
    writeNetwork(number);
    await expect("apply", directory);
    assert.match(await address(), `10.99.${number}.`);
  }
});

test("so is one that has outlived its unit", async () => {
  await expect("destroy", "web", "back-network");
  writeNetwork(3);
  await expect("apply", directory);
  assert.match(await address(), "10.99.3.");
});

test("another container on the network makes a change fail, but not a restart", async () => {
  await machine.exec("podman", "create", "--network=systemd-back", "localhost/tools", "true");
  await expect("restart", "back-network");

  writeNetwork(4);
  const { code, stderr } = await ctl(["apply", directory]);
  assert.is(code, 1, stderr);
  assert.match(stderr, "keeps its former settings");

  writeNetwork(3);
  await expect("apply", directory);
  assert.match(await address(), "10.99.3.");
});

test("nor a start on a machine where the unit stopped long ago", async () => {
  await expect("stop", "web", "back-network");
  await machine.exec(
    "sh",
    "-ec",
    "cd /var/lib/flotilla-networks/back-network; echo 1 >systemd-back; touch -d yesterday *",
  );

  await expect("apply", directory);
  assert.match(await address(), "10.99.3.");
});

test("a volume's device changes only once the volume is removed", async () => {
  writeVolume("/srv/b");
  const { code, stderr } = await ctl(["apply", directory]);
  assert.is(code, 1, stderr);
  assert.match(stderr, "keeps its former device");

  await expect("stop", "web");
  await machine.exec("podman", "volume", "rm", "systemd-data");
  await expect("apply", directory);
  await machine.exec("touch", "/srv/b/mark");
  await machine.exec("podman", "exec", "systemd-web", "sh", "-c", "test -e /data/mark");
});

test.run();
