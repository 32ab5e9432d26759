import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { missing, skipFileIf, testUnless } from "../../needs.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { printDiagnostics } from "../../tools/story/diagnose.ts";
import { until } from "../../tools/story/telling.ts";
import { runInProject } from "../fixtures/compose.ts";
import { expectUnitPage } from "../fixtures/page.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

skipFileIf(rigAvailable());
const packages = ["busybox-static", ...poolPackages];
const rig = await openPodmanRig({ name: "test-power-compose", machines: 3, packages });
useOwnPodmanStorage(rig);

// The lease is long because another rig runs beside this one.
const { expect, home } = await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 8000\n");

const composeFile = `x-flotilla: { failover_delay: 1s }
services:
  web:
    build: .
    command: busybox httpd -f -h /data
    ports: ["8080:80"]
    volumes: ["data:/data"]
volumes: { data: }
`;

async function readOrder(): Promise<string> {
  const { address } = await home("shop.service");
  return (await fetch(`http://${address}:8080/order`, { signal: AbortSignal.timeout(2_000) })).text();
}

test("after a power cut, a Compose project serves its data from another machine", async () => {
  const project = `${rig.storage.directory}/shop`;
  mkdirSync(`${project}/bin`, { recursive: true });
  await rig.machines[0]!.exec("sh", "-ec", "cd /srv/nas/shop/bin; cp /usr/bin/busybox .; ln -s busybox sh");
  writeFileSync(`${project}/Dockerfile`, "FROM scratch\nCOPY bin /bin\n");
  writeFileSync(`${project}/compose.yaml`, composeFile);
  await expect("apply", project);

  await runInProject(home, "shop", "web", "echo paid >/data/order");
  await expect("backup", "run", "shop");

  await (await home("shop.service")).vanish();
  let order: string | undefined;
  await until("the project answers on another machine", async () => {
    order = await readOrder().catch(() => undefined);
    return order !== undefined;
  }).catch(async (error) => {
    await printDiagnostics(rig);
    throw error;
  });

  assert.is(order, "paid\n");
});

testUnless(missing("chromium"))("its page says where the data are, and what was lost", async () => {
  const { name } = await home("shop.service");
  await expectUnitPage(
    "shop.service",
    new RegExp(`Newest data\\s+/var/lib/flotilla-pool/\\S+ on ${name}`),
    new RegExp(`Standby\\s+(?!${name})m\\d\\s+Latest copy\\s+.+ ago`),
    /may have lost up to/,
  );
});

test.run();
