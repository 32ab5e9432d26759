import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formatLease } from "../../../src/bootstrap/lease.ts";
import { skipFileIf } from "../../needs.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { ownConfig } from "../../tools/rig/own-config.ts";
import { hostPodman, openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn, importTools } from "../fixtures/commands.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";
import { repairsOn } from "../fixtures/repairs.ts";

// The guide repairs a Compose project. The other tests continue with that project.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);

const rig = await openPodmanRig({
  name: "test-troubleshooting",
  machines: 3,
  packages: ["busybox-static", ...poolPackages],
});

useOwnPodmanStorage(rig);
const cluster = await bootstrapWithPool(rig, "1G", formatLease());
const commands = commandsOn(cluster);
const { output, write } = commands;
const { succeed, refused, read, ...repairs } = repairsOn(cluster, commands);

const project = `${rig.storage.directory}/shop`;
mkdirSync(`${project}/image`, { recursive: true });
await importTools(rig.machines.slice(0, 1));
await rig.machines[0]!.exec("cp", "/root/image.tar", "/srv/nas/shop/image");
writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nADD image.tar /\nENV PATH=/bin\n");
writeFileSync(`${project}/state.json`, "");
const common = { build: "image", restart: "unless-stopped", stop_signal: "SIGKILL" };

const server = `cd /data; [ -e settings.ini ] || echo currency=EUR >settings.ini; httpd
while grep -q currency settings.ini; do sleep 1; done; echo 'fatal: /data/settings.ini has no currency'; exit 1`;

const services = {
  db: { ...common, command: "sleep 1d", healthcheck: { test: "true" } },
  web: {
    ...common,
    command: ["sh", "-c", server],
    volumes: ["data:/data", "./state.json:/state.json"],
    ports: ["8080:80"],
    depends_on: { db: { condition: "service_healthy" } },
  },
};

writeFileSync(`${project}/compose.yaml`, JSON.stringify({ services, volumes: { data: {} } }));
const reader = await openReader(rig);

await reader.run({
  at: "set-up",
  text: `ln -s ${ownConfig()} .config; flotillactl apply ${project} --timeout 240`,
});

await succeed("backup", "run", "shop");

async function damage() {
  const machine = await cluster.home("shop.service");
  await machine.exec("truncate", "-s0", "/var/lib/flotilla-compose/shop/volumes/data/settings.ini");
  return machine;
}

test("the commands of guides/troubleshooting.md work as written, and the project serves its data again", async () => {
  const { id } = JSON.parse(await succeed("backup", "list", "shop", "--json")).snapshots.at(-1);
  await damage();

  const steps = stepsOfPage("guides/troubleshooting.md");
  await reader.follow(steps.map((step) => ({ ...step, text: step.text.replace("5f0c81d2", id) })));

  const { address } = await cluster.home("shop.service");
  await reader.run({
    at: "the shop",
    text: `curl -fsS -m 10 http://${address}:8080/settings.ini`,
    until: "^currency=EUR",
  });
});

test("exec and run take the options of Compose", async () => {
  for (const mode of ["exec", "run"]) await repairs.expectOverrides(mode, "shop-web");
});

test("cp copies into and out of a running container", () =>
  repairs.expectRoundTrip("shop-web:/data", "running"));

test("run repairs a container in a crash loop, which then starts", async () => {
  const machine = await damage();
  await reader.run({
    at: "the crash",
    on: machine.name,
    text: "systemctl show -P NRestarts shop-web",
    until: "^[1-9]",
  });

  await output("run", "shop-web", "sh", "-c", "sleep 8; echo currency=CHF >/data/settings.ini");
  await reader.run({
    at: "the shop",
    text: `curl -fsS -m 10 http://${machine.address}:8080/settings.ini`,
    until: "CHF",
  });
});

test("cp works in a stopped project", async () => {
  await succeed("stop", "shop");
  await refused(/none of its writable volumes: .*\/data/, "cp", write("note", "kept"), "shop-web:/etc");
  await repairs.expectRoundTrip("shop-web:/data", "stopped");
  await succeed("cp", write("state", "{}"), "shop-web:/state.json");
  assert.is(await read("shop-web:/state.json"), "{}\n");
});

test("what cp has written to a stopped project survives a power cut", async () => {
  await succeed("cp", write("note", "kept"), "shop-web:/data");
  const machine = await cluster.home("shop.service");
  await machine.vanish();
  await reader.run({ at: "the failover", text: "flotillactl history shop.service", until: "lease-bound" });
  assert.is(await read("shop-web:/data/note"), "kept\n");

  await reader.powerOn();
  assert.is(await read("--from", "set-aside", "shop-web:/data/note"), "kept\n");
  await commands.expectNothingLeft();
});

test.run();
