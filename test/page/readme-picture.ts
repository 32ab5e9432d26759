// Takes the README's picture of a real cluster after a power cut. As root: `node --import tsx test/page/readme-picture.ts`.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { poolPackages } from "../e2e/fixtures/pool.ts";
import { openReader } from "../tools/docs/reader.ts";
import { installPackages } from "../tools/rig/install.ts";
import { hostPodman, openPodmanRig, packRedis, useOwnPodmanStorage } from "../tools/rig/podman.ts";
import { checkout } from "../tools/rig/release.ts";
import { openBrowser } from "./browser.ts";

const composeFile = (port: number) => `services:
  db:
    build: .
    command: redis-server --dir /data --appendonly yes
    volumes: ["data:/data"]
  web:
    build: .
    command: busybox httpd -f -h /uploads
    ports: ["${port}:80"]
    volumes: ["uploads:/uploads"]
volumes:
  data:
  uploads:
`;

await installPackages(console.log, [hostPodman]);
const packages = ["busybox-static", ...poolPackages];
const rig = await openPodmanRig({ name: "readme-picture", machines: 3, packages });
useOwnPodmanStorage(rig);
const { home, follow, powerOn } = await openReader(rig);
const flotillactl = (command: string, until?: string) =>
  follow([{ at: command, action: "run", text: `flotillactl ${command}`, ...(until && { until }) }]);

await packRedis(rig.machines[0]!, "/srv/nas/root.tar");
await rig.machines[0]!.exec("tar", "-rf", "/srv/nas/root.tar", "/usr/bin/busybox");
await flotillactl("init 192.0.2.11 192.0.2.12 192.0.2.13 --yes");
await flotillactl("bootstrap cluster.toml");
for (const [project, port] of Object.entries({ shop: 8080, wiki: 8081 })) {
  cpSync(`${rig.storage.directory}/root.tar`, `${home}/${project}/root.tar`);
  writeFileSync(`${home}/${project}/Dockerfile`, "FROM scratch\nADD root.tar /\n");
  writeFileSync(`${home}/${project}/compose.yaml`, composeFile(port));
  await flotillactl(`apply ${project}`);
}
await flotillactl("ready", "would survive");
await follow([{ at: "the power cut", action: "power-off", text: "shop.service" }]);
await flotillactl("history shop", "lease-bound");
await flotillactl("ps shop", "running.*\\n.*running");
await powerOn();
await flotillactl("ready", "would survive");

const browser = await openBrowser();
const ui = spawn(process.execPath, [`${checkout}/bin/flotillactl`, "ui", "--no-open"], {
  env: { HOME: home },
  stdio: ["ignore", "pipe", "inherit"],
});
try {
  const [address] = await once(createInterface(ui.stdout), "line", { signal: AbortSignal.timeout(60_000) });
  await browser.look({ width: 1000, height: 905, isStill: true });
  await browser.open(address);
  await browser.until(`document.body?.innerText.includes("Outage of")`, 60_000);
  await browser.picture(`${checkout}/docs/web-ui.png`);
} finally {
  ui.kill();
  await browser.close();
}
// The rig removes itself on exit.
process.exit();
