import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import { skipFileIf } from "../../needs.ts";
import { openReader, stepsOfPage } from "../../tools/docs/reader.ts";
import { openPodmanRig, packRedis, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { checkout } from "../../tools/rig/release.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { poolPackages } from "../fixtures/pool.ts";

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-readme", machines: 3, packages: poolPackages });
useOwnPodmanStorage(rig);

const composeFile = `services:
  db:
    build: .
    volumes: ["data:/data"]
volumes:
  data:
`;

test("the commands of the README work as written", async () => {
  const { home, follow } = await openReader(rig);
  mkdirSync(`${rig.storage.directory}/data`);
  await packRedis(rig.machines[0], "/srv/nas/root.tar");

  cpSync(`${checkout}/units`, `${home}/units`, { recursive: true });
  cpSync(`${rig.storage.directory}/root.tar`, `${home}/shop/root.tar`);
  writeFileSync(`${home}/shop/compose.yaml`, composeFile);

  writeFileSync(
    `${home}/shop/Dockerfile`,
    'FROM scratch\nADD root.tar /\nCMD ["redis-server", "--dir", "/data", "--appendonly", "yes"]\n',
  );
  await follow(stepsOfPage("../README.md"));
});

test.run();
