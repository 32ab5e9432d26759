import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// Debian 13's Podman and its Quadlet generator, with an image that each machine builds from busybox.

const rig = await openTestRig(import.meta.url, {
  machines: 3,
  releases: ["trixie"],
  packages: ["podman", "crun", "busybox-static"],
  // crun restricts a container's devices with a BPF program.
  nspawnArguments: Array(3).fill(["--system-call-filter=bpf"]),
  // Quadlet needs cgroup v2, also on a host that still mounts v1.
  hasCgroupV2: true,
});

const shared = rig.storage.directory;

const write = (name: string, ...lines: string[]) =>
  writeFileSync(`${shared}/${name}`, `${lines.join("\n")}\n`);

const writers = () => readFileSync(`${shared}/writes`, "utf8").trim().split("\n");

// The machines are containers themselves: no overlay on an overlay, no keyring, no cgroup controllers, no higher limits.
write(
  "storage.conf",
  "[storage]",
  'driver = "vfs"',
  'runroot = "/run/containers/storage"',
  'graphroot = "/var/lib/containers/storage"',
);

write(
  "containers.conf",
  "[containers]",
  "keyring = false",
  "pids_limit = 0",
  "default_sysctls = []",
  'default_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]',
);

for (const machine of rig.machines) {
  await machine.exec(
    "sh",
    "-ec",
    `cp /srv/nas/*.conf /etc/containers; mkdir -p /root/image/bin; cd /root/image
    cp /usr/bin/busybox bin; tar -cf ../image.tar .; podman import -q ../image.tar localhost/writer`,
  );
}

const { expect, ctl, home } = await bootstrapCluster(rig);

test("the generator's service runs a container with its volume and drop-in", async () => {
  write("writes");
  write("writer.sh", 'while :; do echo "$HOST" >>/shared/writes; /bin/busybox sleep 0.1; done');
  write("cache.volume", "[Volume]");

  write(
    "web.container",
    "[Container]",
    "Image=localhost/writer",
    "Pull=never",
    "Network=none",
    "Environment=HOST=%H",
    "Volume=cache.volume:/cache",
    "Exec=/bin/busybox sh /shared/writer.sh",
    "[Install]",
    "WantedBy=multi-user.target",
  );

  mkdirSync(`${shared}/web.container.d`);
  write(
    "web.container.d/data.conf",
    "[Container]",
    "Volume=/srv/nas:/shared",
    "[X-Flotilla]",
    "Exclusive=yes",
    "MaxDataLoss=infinity",
  );

  const { code, stderr } = await ctl(["start", `${shared}/web.container`]);
  assert.is(code, 0, stderr);
  assert.not.match(stderr, "Warning");

  const machine = await home("web.service");
  await waitUntil(30_000, "the container writes", () => writers().at(-1) === machine.name);
  assert.match(await machine.exec("podman", "ps"), "systemd-web");
  assert.match(await machine.exec("podman", "volume", "ls"), "systemd-cache");
  assert.not.match(await expect("cat", "web.service"), "[Install]");
});

test("a move is refused for a named volume, and takes the data along once it is converted", async () => {
  const container = (...lines: string[]) =>
    write(
      "vault.container",
      "[Container]",
      "Image=localhost/writer",
      "Pull=never",
      "Network=none",
      "StopTimeout=0",
      "Exec=/bin/busybox sleep 1d",
      "Mount=type=bind,source=/usr/share,destination=/share,ro=true",
      "Volume=scratch.volume:/scratch",
      ...lines,
      "[Service]",
      "SuccessExitStatus=137",
    );

  const inside = async (...command: string[]) =>
    (await home("vault.service")).exec("podman", "exec", "systemd-vault", "/bin/busybox", ...command);

  write("scratch.volume", "[Volume]", "Device=tmpfs", "Type=tmpfs");
  write("vault-data.volume", "[Volume]");
  container("Volume=vault-data.volume:/data");

  const path = "/var/lib/containers/storage/volumes/systemd-vault-data/_data";
  const started = await ctl(["start", `${shared}/vault.container`]);
  assert.is(started.code, 0, started.stderr);

  await inside("sh", "-c", "echo kept >/data/file");
  const first = await home("vault.service");

  assert.match((await ctl(["ready", "--unit=vault.service"])).stdout, "keeps volume systemd-vault-data");
  assert.match((await ctl(["move", "vault.service"])).stderr, "Volume=/var/lib/vault-data:/data");
  assert.is(await home("vault.service"), first);

  await expect("stop", "vault.service");
  await first.exec("cp", "-a", path, "/var/lib/vault-data");

  container(
    "Volume=/var/lib/vault-data:/data:U",
    "User=1000",
    ...[
      "[Service]",
      "ExecStartPre=mkdir -p /var/lib/vault-data",
      "[X-Flotilla]",
      "Data=/var/lib/vault-data",
      "DataStandby=yes",
    ],
  );

  const converted = await ctl(["start", "--replace", `${shared}/vault.container`]);
  assert.is(converted.code, 0, converted.stderr);
  assert.is(converted.stderr.match(/^Warning/gm)?.length, 1, converted.stderr);
  assert.match(converted.stderr, "the data are not copied, and stay in systemd-vault-data");

  await waitUntil(
    90_000,
    "it would survive",
    async () => (await ctl(["ready", "--unit=vault.service"])).code === 0,
  );

  const moved = await ctl(["move", "vault.service"]);
  assert.is(moved.code, 0, moved.stderr);
  assert.not.match(moved.stderr, "Warning");
  assert.is.not((await home("vault.service")).name, first.name);
  assert.match(
    await inside("sh", "-c", "echo more >>/data/file && /bin/busybox cat /data/file"),
    "kept\nmore",
  );
  await expect("destroy", "vault.service");
});

async function expectFailover(from: Machine, fault: () => unknown) {
  const begin = writers().length;
  await fault();

  const since = () => writers().slice(begin);
  await waitUntil(
    90_000,
    "another machine writes",
    () => since().filter((name) => name !== from.name).length > 10,
  );

  const takenOver = since().slice(since().findIndex((name) => name !== from.name));
  assert.is(new Set(takenOver).size, 1, `more than one writer: ${takenOver}`);
}

test("a partitioned machine fences a container that ignores SIGTERM, without a reboot", async () => {
  const machine = await home("web.service");
  const boot = machine.bootId();
  await expectFailover(machine, () => machine.partition());
  assert.is(machine.bootId(), boot);
  assert.not.match(await machine.exec("ps", "-eo", "args"), "writer.sh");

  machine.heal();
  await waitUntil(
    60_000,
    "every machine is ready",
    async () => (await ctl(["list-machines", "--fields=status"])).stdout.match(/ready/g)?.length === 3,
  );

  // Podman must cope with the container that was killed behind its back.
  await expectFailover(await home("web.service"), () => expect("move", "web.service", machine.name));
});

test("the container fails over after a power cut", async () => {
  const machine = await home("web.service");
  await expectFailover(machine, () => machine.vanish());
});

test("an invalid key is refused in the generator's words", async () => {
  write("bad.container", "[Container]", "Image=localhost/writer", "Colour=red");
  const { code, stderr } = await ctl(["submit", `${shared}/bad.container`]);
  assert.is(code, 1);
  assert.match(stderr, "unsupported key 'Colour'");
});

test("a drop-in is refused if every generator would ignore it, as those before Podman 5.0 do", async () => {
  write("old-generator", readFileSync(new URL("../fixtures/standin-quadlet.sh", import.meta.url), "utf8"));
  for (const machine of rig.machines.filter((each) => each.isRunning())) {
    await machine.exec("install", "/srv/nas/old-generator", "/usr/libexec/podman/quadlet");
  }

  const { code, stderr } = await ctl(["start", "--replace", `${shared}/web.container`]);
  assert.is(code, 1);
  assert.match(stderr, "would ignore web.container.d/data.conf");
});

test.run();
