import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { openCluster } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { runInProject } from "../fixtures/compose.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

// A container with mounts below a writable directory restarts after a full disk, a taken address and a planted link.

skipFileIf(rigAvailable());
const packages = ["busybox-static", ...poolPackages];
const rig = await openPodmanRig({ name: "test-compose-restarts", machines: 1, packages, diskGb: 8 });
useOwnPodmanStorage(rig);
await bootstrapWithPool(rig, "1G", "[lease]\nttl_ms = 30000\n");
const cluster = openCluster(rig, 240_000);
const { call } = commandsOn(cluster);
const shell = async (script: string) => (await rig.machines[0]!.exec("sh", "-ec", script)).trim();
const inside = (script: string) => runInProject(cluster.home, "shop", "web", script);

const project = `${rig.storage.directory}/shop`;
for (const name of ["image/bin", "data/a b"]) mkdirSync(`${project}/${name}`, { recursive: true });

await shell(
  "cd /srv/nas/shop/image/bin; cp /usr/bin/busybox .; for name in sh sleep cat ln mv; do ln -s busybox $name; done",
);

const volumes = [
  "./data:/data",
  "./data/a b:/inner:ro",
  "./data/app.conf:/app.conf",
  "./data/media:/media:ro",
  "seeded:/seeded",
  "/srv/nas/shop/image:/image:ro",
];

const web = { build: "image", command: "sleep 9999", stop_signal: "SIGKILL", volumes };

for (const [name, text] of Object.entries({
  "compose.yaml": JSON.stringify({ services: { web }, volumes: { seeded: null } }),
  "image/Dockerfile": "FROM scratch\nCOPY bin /bin\nCOPY bin /seeded",
  "data/a b/file": "shipped",
  "data/app.conf": "first",
  copied: "copied",
})) {
  writeFileSync(`${project}/${name}`, `${text}\n`);
}

await cluster.expect("apply", project);

const pins = () => shell("findmnt -rno TARGET | grep flotilla-mounts || true");
const inspect = (format: string) => shell(`podman inspect -f '${format}' shop-web`);
const address = () => inspect("{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}");

/** Returns the resulting state. */
async function control(verb: string): Promise<string> {
  await shell(`systemctl reset-failed shop-web || true; systemctl --no-block ${verb} shop-web`);
  await waitUntil(
    120_000,
    `the ${verb} has ended`,
    async () => !(await shell("systemctl show -P Job shop-web")),
  );

  return shell("systemctl show -P ActiveState shop-web");
}

test("the container has its shipped and seeded files, and cp refuses to separate one from its log", async () => {
  const script = "echo db >/data/copied; echo log >/data/copied-wal; /seeded/cat /inner/file /app.conf";
  assert.is(await inside(script), "shipped\nfirst\n");
  assert.match((await call(["cp", "shop-web:/data/copied", rig.directory])).stderr, "would be left out");
  await inside("mv /data/copied-wal /data/aside");
  assert.match((await call(["cp", "shop-web:/data/copied", rig.directory])).stderr, "Copied");
  await inside("mv /data/aside /data/copied-wal");
  assert.match((await call(["cp", `${project}/copied`, "shop-web:/data"])).stderr, "copied-wal would remain");
  await inside("rm /data/copied-wal");
});

test("run and cp reach a pinned file, and no pin outlasts them or the container", async () => {
  assert.is((await pins()).match(/shop-web/g)?.length, 3);
  await cluster.expect("stop", "shop-web");

  const { stderr } = await call(["cp", `${project}/copied`, "shop-web:/app.conf"]);
  const { stdout } = await call(["run", "shop-web", "cat", "/app.conf", "/data/app.conf"]);
  const left = await pins();
  await cluster.expect("start", "shop-web");
  assert.equal([stdout, left], ["copied\ncopied\n", ""], stderr);
});

test("a restarted container answers at once, although the announcement of its MAC address is lost", async () => {
  const pair = `${rig.storage.directory}/pair`;
  const server = { build: ".", command: "busybox nc -ll -p 80 -e busybox echo ahoy", stop_signal: "SIGKILL" };
  const fixed = { ...server, networks: { default: { ipv4_address: "10.77.0.99" } } };
  const networks = { default: { ipam: { config: [{ subnet: "10.77.0.0/24" }] } } };

  await shell("cp -a /srv/nas/shop/image /srv/nas/pair");
  writeFileSync(`${pair}/compose.yaml`, JSON.stringify({ services: { server, fixed }, networks }));
  await cluster.expect("apply", pair);

  const answers = [];
  for (const [one, other] of [
    ["server", "fixed"],
    ["fixed", "server"],
  ]) {
    const script = `ip=$(podman inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' pair-${one})
      for pid in 1 $(podman inspect -f '{{.State.Pid}}' pair-${other}); do
        nsenter -t $pid -n sh -c 'echo 1 >/proc/sys/net/ipv4/conf/all/drop_gratuitous_arp'
        nsenter -t $pid -n timeout 4 bash -c "cat </dev/tcp/$ip/80" || echo silence
      done`;

    answers.push(await shell(`${script}; systemctl restart pair-${one}; ${script}`));
  }

  assert.equal(answers.join("\n").split("\n"), Array(8).fill("ahoy"));
});

test("the container keeps its address through a full disk", async () => {
  const before = await address();
  const states = [];

  await shell(`mkdir /var/lib/containers/filler; cd /var/lib/containers/filler
    for size in 1G 128M 16M 2M 256K 32K 4K; do while fallocate -l $size $((n += 1)) 2>/dev/null; do :; done; done`);

  try {
    for (let attempt = 0; attempt < 4; attempt++) states.push(await control("restart"));
  } finally {
    await shell("rm -r /var/lib/containers/filler");
  }

  assert.equal(
    [states.includes("active"), await control("restart"), await address()],
    [false, "active", before],
  );
});

test("it gives up an address that is taken", async () => {
  const [before, image] = [await address(), await inspect("{{.Image}}")];
  await control("stop");
  await shell(`systemd-run --scope podman run -d --network shop_default:ip=${before} ${image} sleep 9999`);
  await waitUntil(180_000, "the container starts", async () => (await control("restart")) === "active");
  assert.is.not(await address(), before);
});

test("it follows a link into another of its own mounts", async () => {
  await inside("mv /data/media /data/original; ln -s /srv/nas/shop/image /data/media");
  await cluster.expect("restart", "shop-web");
  assert.match(await inside("cat /media/Dockerfile"), "FROM scratch");
});

test("it does not start with a link out of the writable directory", async () => {
  await shell("mkdir /var/lib/flotilla-compose/shop/directories/other");
  await inside("mv /data/media /data/former; ln -s ../other /data/media");
  assert.match((await call(["restart", "shop-web"])).stderr, /not stopped: mount .*media .* symbolic link/);
  assert.is(await inside("echo running"), "running\n");
  assert.is.not(await control("restart"), "active");
  assert.match(await shell("journalctl -u shop-web"), "behind a symbolic link that leaves");
});

test.run();
