import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";

skipFileIf(rigAvailable());
const rig = await openPodmanRig({ name: "test-compose-macvlan", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
const { expect, unit } = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 15000\n");

test("a container keeps its address on a macvlan network when it moves", async () => {
  const first = rig.machines[0]!;
  const [project, prefix] = [`${rig.storage.directory}/lan`, first.address.replace(/\d+$/, "")];
  mkdirSync(project);
  await first.exec("cp", "/usr/bin/busybox", "/srv/nas/lan");
  writeFileSync(`${project}/Dockerfile`, "FROM scratch\nCOPY busybox Dockerfile /\n");

  writeFileSync(
    `${project}/compose.yaml`,
    `services:
  web:
    build: .
    command: /busybox httpd -f
    stop_grace_period: 1s
    ports: ["8080:80"]
    networks: { lan: { ipv4_address: ${prefix}50 } }
networks:
  lan: { driver: macvlan, driver_opts: { parent: host0, macvlan_mode: bridge }, ipam: { config: [subnet: ${prefix}0/24] } }
`,
  );

  const answers = (): Promise<boolean> =>
    fetch(`http://${prefix}50/Dockerfile`, { signal: AbortSignal.timeout(2_000) }).then(
      ({ ok }) => ok,
      () => false,
    );

  await expect("apply", project);
  await waitUntil(30_000, "the container answers", answers);
  assert.ok((await unit("lan-web.service"))?.isExclusive);
  await expect("move", "lan");
  await waitUntil(60_000, "it answers on its new machine", answers);
});

test.run();
