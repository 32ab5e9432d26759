import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";

// A Compose project of the latest release runs through the upgrade.

skipFileIf(rigAvailable());

const { rig, release, old, upgrade, clusterFile, cluster } = await openFormerRelease(
  import.meta.url,
  [],
  () => openPodmanRig({ name: "test-upgrade-compose", machines: 3, packages: ["busybox-static"] }),
);

useOwnPodmanStorage(rig);
const project = `${rig.storage.directory}/shop`;

const composeFile = `
services:
  web:
    build: image
    command: /busybox httpd -f -p 80 -h /site
    stop_grace_period: 1s
    ports: ["8080:80"]
    volumes: ["site:/site"]
volumes: { site: }
networks: { default: { ipam: { config: [{ subnet: 10.90.0.0/24 }] } } }
`;

const onHome = async (script: string): Promise<string> =>
  (await cluster.home("shop.service")).exec("sh", "-ec", script);

async function page(): Promise<string> {
  const { address } = await cluster.home("shop.service");
  return fetch(`http://${address}:8080`, { signal: AbortSignal.timeout(2_000) }).then(
    (one) => one.text(),
    String,
  );
}

const expectServed = () => waitUntil(40_000, "the port answers", async () => (await page()) === "shop\n");

async function expectRunning(container: string): Promise<void> {
  const journal = await onHome("journalctl -n 80 -u 'shop*' -u 'flotilla-[fg]*' | cut -c-200");
  assert.is(await onHome("podman ps -aq"), container, journal + (await cluster.expect("events")));
}

test("the upgrade restores the rules of a running container, and neither it nor apply restarts that", async () => {
  mkdirSync(`${project}/image`, { recursive: true });
  writeFileSync(`${project}/compose.yaml`, composeFile);
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nADD root.tar /\n");

  const pack =
    "mkdir site; echo shop >site/index.html; tar -cf /srv/nas/shop/image/root.tar site -C /usr/bin busybox";
  await rig.machines[0]!.exec("sh", "-ec", pack);
  await old("bootstrap", clusterFile, "--yes");

  const { exitCode, stderr } = await start(`${release}/bin/flotillactl`, ["apply", project], {
    CONTAINERS_STORAGE_CONF: process.env["CONTAINERS_STORAGE_CONF"]!,
  });
  assert.is(exitCode, 0, stderr);

  const container = await onHome("systemctl restart nftables; podman ps -aq");
  await upgrade();
  await expectServed();
  await expectRunning(container);

  const diff = await cluster.ctl(["diff", project]);
  assert.is(diff.code, 0, diff.stdout + diff.stderr);

  await cluster.expect("apply", project);
  await expectRunning(container);
});

test("it starts after a prune", async () => {
  await cluster.expect("stop", "shop-web");
  assert.match(await onHome("podman system prune -f"), /shop.default/);

  await cluster.expect("start", "shop-web");
  await expectServed();
});

test("it can be rendered again", async () => {
  await cluster.expect("apply", "--rerender", project);
  await expectServed();
});

test.run();
