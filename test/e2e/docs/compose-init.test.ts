import { existsSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openReader } from "../../tools/docs/reader.ts";
import { buildRepository } from "../../tools/rig/image.ts";
import { installPackages } from "../../tools/rig/install.ts";
import {
  hostPodman,
  openContainerRig,
  packRedis,
  podmanPackages,
  useOwnPodmanStorage,
} from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { openBareRig } from "../../tools/story/bare.ts";
import { poolPackages } from "../fixtures/pool.ts";

// The tutorial's commands for a Compose project, on machines that have no container engine yet.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);

const rig = await openBareRig(
  await buildRepository("trixie", [...podmanPackages, ...poolPackages]),
  (options) => openContainerRig({ ...options, name: "test-compose-init" }),
);

useOwnPodmanStorage(rig);
for (const machine of rig.machines) await machine.exec("apt-get", "update");

const composeFile = `services:
  db:
    build: .
    command: redis-server --dir /data --appendonly yes --protected-mode no
    ports: ["6380:6379"]
    volumes: ["data:/data"]
volumes:
  data:
`;

test("a Compose project survives a power cut after init, bootstrap and apply", async () => {
  const { home, follow, run } = await openReader(rig);

  const step = (text: string, until?: string) =>
    follow([{ at: "Compose", action: "run", text, ...(until && { until }) }]);

  await packRedis(rig.machines[0]!, "/srv/nas/root.tar");
  await step(`cp ${rig.storage.directory}/root.tar .`);
  writeFileSync(`${home}/compose.yaml`, composeFile);
  writeFileSync(`${home}/Dockerfile`, "FROM scratch\nADD root.tar /\nCOPY . /src\n");

  // The directory is also the reader's home.
  writeFileSync(`${home}/.dockerignore`, "agent\n.*\n");

  await step("flotillactl init 192.0.2.11 192.0.2.12 192.0.2.13 --max-data-loss 5min --yes");
  assert.not.ok(existsSync(`${home}/app`));

  await step("flotillactl bootstrap cluster.toml");
  await step("flotillactl apply .");
  await step("flotillactl ssh harbour-db redis-cli -p 6380 set greeting ahoy", "^OK");
  await step("flotillactl backup run harbour && flotillactl ready", "would survive");
  await step("flotillactl data list harbour", "/flotilla-pool/harbour");
  await follow([{ at: "the power cut", action: "power-off", text: "harbour.service" }]);
  await step("flotillactl history harbour", "lease-bound");
  await step("flotillactl ssh harbour-db redis-cli -p 6380 get greeting", "^ahoy");

  const files = await run({
    at: "the image",
    text: "podman export $(podman create localhost/harbour-db true) | tar -t",
  });
  assert.match(files, "src/compose.yaml");
  assert.not.match(files, "harbour.flotilla");
});

test.run();
