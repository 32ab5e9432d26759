import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { runInProject } from "../fixtures/compose.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";

// The x-flotilla block of a Compose file: a host name, a backup, and a replica set in place of a database container.

skipFileIf(rigAvailable());
const packages = ["busybox-static", "caddy", "curl", "systemd-resolved", ...postgresqlPackages];
const rig = await openPodmanRig({ name: "test-compose-x", machines: 3, packages });
useOwnPodmanStorage(rig);
await addDisks(rig, "2G", "ext4");

// The cluster configures systemd-resolved only if a link has a server of its own. Nothing needs to answer there.
const network = "/etc/systemd/network/10-host0.network.d";

const useResolved = `mkdir -p ${network}; printf '[Network]\\nDNS=%s\\n' ${rig.hostAddress} >${network}/dns.conf
  ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf
  networkctl reload; networkctl reconfigure host0; systemctl enable --now systemd-resolved`;

for (const machine of rig.machines) await machine.exec("sh", "-ec", useResolved);
await bootstrapCluster(rig, undefined, {}, "[dns]\n\n");

// The first apply creates three databases. It must be able to reach its own timeout, and say why.
const cluster = openCluster(rig, 400_000);
const { expect, ctl, home } = cluster;
const { call } = commandsOn(cluster);
const first = rig.machines[0]!;
const project = `${rig.storage.directory}/blog`;

const composeFile = (service: string): string => `
x-flotilla: { backup: /srv/nas/backups/blog }
services:
  ${service}:
    build: image
    command: httpd -f -p 80 -h /site
    stop_grace_period: 1s
    hostname: blog
    working_dir: /site
    networks: [default, back]
    ports: ["8080:80"]
    volumes: ["site:/site"]
    x-flotilla: { routes: ["http://blog.example.org"], after: [db@.service] }
volumes: { site: }
networks: { back: }
`;

const inside = (service: string, script: string): Promise<string> =>
  runInProject(home, "blog", service, script);

test("a project applies beside a replica set and the proxy", async () => {
  mkdirSync(`${project}/image`, { recursive: true });

  const settings = `[[render]]
template = "caddy.service"
[[render]]
template = "postgresql@.service"
[render.set]
name = "db"
mount = "/srv/local"
hba = "pg_hba.conf"
programs = "${await postgresqlPrograms(first)}"
clients = ${JSON.stringify(rig.machines.map(({ address }) => address))}
`;

  for (const [name, text] of Object.entries({
    "compose.yaml": composeFile("web"),
    "flotilla.toml": settings,
    "pg_hba.conf": "host all postgres all trust\n",
    "restic.env": "RESTIC_PASSWORD=secret\n",
    "image/Dockerfile": "FROM scratch\nADD root.tar /\nENV PATH=/bin\nVOLUME /cache\n",
  })) {
    writeFileSync(`${project}/${name}`, text);
  }

  await first.exec(
    "sh",
    "-ec",
    `mkdir -p /root/i/bin /root/i/site; cd /root/i; cp /usr/bin/busybox bin; echo one >site/index.html
    for name in sh nc httpd cat printf; do ln -s busybox bin/$name; done; tar -cf /srv/nas/blog/image/root.tar .`,
  );

  const { code, stderr } = await ctl(["apply", project]);
  assert.is(code, 0, stderr);
  assert.not.match(stderr, /Warning: .*blog-web/);
  assert.is(stderr.match(/^Uploaded /gm)?.length, 1, stderr);
});

test("an unchanged project has no difference, however the generator orders its options", async () => {
  for (let count = 0; count < 3; count++) await expect("diff", project);
});

test("a container keeps its addresses and the VOLUME of its image when it restarts", async () => {
  const addresses = async () =>
    (await inside("web", "busybox ip -4 -o address")).match(/10\.[\d.]+\//g)?.sort();

  const before = await addresses();
  await inside("web", "echo kept >/cache/file");
  await expect("restart", "blog-web");
  assert.equal([await addresses(), before?.length], [before, 2]);
  assert.match((await call(["run", "blog-web", "cat", "/cache/file"])).stdout, "kept");
});

test("the container reaches the primary by its name, on its own machine and on another", async () => {
  // PostgreSQL answers a request for TLS with one letter.
  const request = String.raw`printf '\0\0\0\10\4\322\26\57' | nc -w 5 primary.db.flotilla 5432`;
  const own = await home("blog.service");
  for (const { name } of [own, rig.machines.find((one) => one !== own)!]) {
    await expect("switchover", "db", name);
    const answers = async () => /^[NS]$/.test(await inside("web", request).catch(String));
    await waitUntil(30_000, `the primary on ${name} answers`, answers);
  }
});

test("the proxy routes the host name to the container", async () => {
  const page = () =>
    first.exec("curl", "-s", "--noproxy", "*", "-H", "Host: blog.example.org", first.address);

  await waitUntil(30_000, "the route works", async () => (await page().catch(String)).trim() === "one");
});

test("a backup reaches the repository", async () => {
  await expect("backup", "run", "blog");
  const list = "RESTIC_PASSWORD=secret restic -r /srv/nas/backups/blog ls latest";
  assert.match(await first.exec("sh", "-c", list), "volumes/site/index.html");
});

test("a service is renamed once its former unit is gone, and keeps its volume", async () => {
  await inside("web", "echo two >/site/index.html");
  writeFileSync(`${project}/compose.yaml`, composeFile("www"));
  assert.match(await expect("apply", project).catch(String), "destroy blog-web.service");
  await expect("destroy", "blog-web.service");
  await expect("apply", project);
  assert.match(await inside("www", "cat /site/index.html"), "two");
});

test("an address follows its project, whose hooks run and whose private files arrive", async () => {
  const address = first.address.replace(/\d+$/, "50");
  mkdirSync(`${project}/certs`);
  writeFileSync(`${project}/certs/key`, "private\n", { mode: 0o600 });

  const text = composeFile("www")
    .replace("{ backup:", `{ address: ${address}/24, failover_delay: 7s, backup:`)
    .replace(
      '["site:/site"]',
      `["site:/site", "./certs:/certs:ro"]
    post_start: [{ command: "sh -c 'cat /certs/key >>/site/hooks'" }]
    pre_stop: [{ command: "sh -c 'echo stopping >>/site/hooks'" }]`,
    );

  writeFileSync(`${project}/compose.yaml`, text);
  const { code, stdout, stderr } = await ctl(["apply", project]);
  assert.is(code, 0, stderr);
  assert.match(stdout + stderr, `${address}:8080`);
  await expect("move", "blog");
  assert.match(await (await fetch(`http://${address}:8080/hooks`)).text(), /private\nstopping\nprivate\n$/);

  const machine = await home("blog.service");
  assert.match(
    await machine.exec("systemctl", "show", "-P", "Slice", "blog-www.service"),
    "flotilla.7s.slice",
  );
});

test.run();
