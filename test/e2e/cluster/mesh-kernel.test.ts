// A mesh between a worker with the WireGuard of Debian's kernel and two members with wireguard-go.

import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formatLease } from "../../../src/bootstrap/lease.ts";
import { captureBridge, tcpdump } from "../../tools/rig/capture.ts";
import { areAllReady, bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { until } from "../../tools/story/telling.ts";
import { LIMIT_MS } from "../fixtures/debian-kernel.ts";

const rig = await openTestRig(import.meta.url, {
  machines: 3,
  releases: ["trixie"],
  kernels: ["debian"],
  packages: ["wireguard-tools", "wireguard-go", "nftables"],
});

await installPackages(console.log, [tcpdump]);
const [worker, member] = rig.machines;

// The module is loaded only on demand, and must be found without this program.
await worker.exec("rm", "/usr/bin/wireguard-go");

const settings = `mesh = "10.77.0.0/16"\n${formatLease()}`;
await bootstrapCluster(rig, (_, { stderr }) => console.log(stderr), {}, settings);
const cluster = openCluster(rig, LIMIT_MS);

const bootstrap = (...options: string[]) =>
  cluster.ctl(["bootstrap", `${rig.directory}/operator/cluster.toml`, ...options]);

const invocations = (): Promise<string> =>
  worker.exec("systemctl", "show", "-P", "InvocationID", "one", "flotilla-mesh");

test("the kernel encrypts what the worker sends", async () => {
  assert.match(await worker.exec("ip", "-d", "link", "show", "flmesh"), /mtu 1380.*wireguard/s);
  const { machines } = await cluster.client().machines();
  const inner = machines.find(({ name }) => name === member.name)?.address ?? "";

  const ping = (address: string, text: string) =>
    worker.exec("ping", "-c", "2", "-s", "1352", "-p", Buffer.from(text).toString("hex"), address);

  const packets = await captureBridge(member, async () => {
    await ping(member.address, "control");
    await ping(inner, "secret");
  });
  assert.ok(packets.includes("controlcontrol"));
  assert.not(packets.includes("secretsecret"));
});

test("the kernel's WireGuard does not follow a peer's key to another source", async () => {
  const dropped = () => worker.exec("grep", "InPolBlock", "/proc/net/xfrm_stat");
  const endpoints = () => worker.exec("wg", "show", "flmesh", "endpoints");
  const before = { dropped: await dropped(), endpoints: await endpoints() };

  await member.exec("wg", "set", "flmesh", "listen-port", "7399");
  try {
    await until("a packet is dropped", async () => (await dropped()) !== before.dropped, 30_000);
    assert.is(await endpoints(), before.endpoints);
  } finally {
    await member.exec("wg", "set", "flmesh", "listen-port", "7400");
  }

  await until("the machines are ready", () => areAllReady(cluster), LIMIT_MS);
});

test("a rotation of the keys and a blackout of 5 s stop nothing", async () => {
  const file = `${rig.directory}/one.service`;
  writeFileSync(
    file,
    "[Service]\nExecStart=/bin/sleep 1d\n[X-Flotilla]\nExclusive=yes\n[X-Fleet]\nMachineMetadata=host=m1\n",
  );

  await cluster.expect("start", file);
  const before = await invocations();
  const key = await worker.exec("wg", "show", "flmesh", "public-key");

  const { code, stderr } = await bootstrap("--rotate", "mesh-keys");
  assert.is(code, 0, stderr);
  assert.is.not(await worker.exec("wg", "show", "flmesh", "public-key"), key);

  await worker.link.blackOut(5);
  assert.match((await bootstrap()).stderr, /^unchanged/m);
  assert.is(await invocations(), before);
  await worker.exec("systemctl", "is-active", "one");
});

test("the worker rejoins after a power cut", async () => {
  await worker.vanish();
  await until("the machine is missed", async () => !(await areAllReady(cluster)), LIMIT_MS);
  await worker.boot();
  await until("the machine has rejoined", () => areAllReady(cluster), LIMIT_MS);

  assert.not.match(await worker.exec("journalctl", "-b", "-o", "cat"), "ordering cycle");
  assert.is(await worker.exec("systemctl", "show", "-P", "NRestarts", "flotilla-mesh"), "0\n");
});

test.run();
