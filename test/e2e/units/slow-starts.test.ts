import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { releasedComposeScript } from "../../released/compose-script.ts";
import { release060 } from "../../released/release.ts";
import { bootstrapCluster, openCluster } from "../../tools/rig/cluster.ts";
import { installPackages } from "../../tools/rig/install.ts";
import { hostPodman, openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { runInProject } from "../fixtures/compose.ts";
import { buildProbeImage, writeShared } from "../fixtures/probe-image.ts";

// Each start here lasts until the test ends it, which it does only after the start has become late.

skipFileIf(rigAvailable());
await installPackages(console.log, [hostPodman]);
const rig = await openPodmanRig({ name: "test-slow-starts", machines: 3, packages: ["busybox-static"] });
useOwnPodmanStorage(rig);
await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 10000\n\n");
const { expect, ctl, home, unit } = openCluster(rig, 200_000);
await buildProbeImage(rig, "HEALTHCHECK CMD test -e /tmp/up\n");
const shared = rig.storage.directory;

function apply(version: number, timeoutS: number): ReturnType<typeof ctl> {
  writeShared(rig, {
    "shop/compose.yaml": `
x-flotilla: { interval: 20s, failover_delay: 0s }
services:
  db:
    image: localhost/probe
    restart: always
    command: sh -c 'echo ${version} >>/data/starts; exec idle'
    volumes: ["data:/data"]
    healthcheck: { interval: 2s }
  app:
    build: { context: app, additional_contexts: { extra: extra } }
    depends_on: { db: { condition: service_healthy } }
  optional:
    image: localhost/probe
    depends_on: { db: { condition: service_healthy, required: false } }
volumes: { data: }
`,
    "shop/app/Dockerfile": "FROM localhost/probe\nCOPY --from=extra word /\n",
    "shop/extra/word": "extra",
  });

  return ctl(["apply", `${shared}/shop`, "--timeout", String(timeoutS)]);
}

const inDatabase = (script: string): Promise<string> => runInProject(home, "shop", "db", script);
const subOf = async (name: string) => (await unit(`${name}.service`))?.observed[0]?.sub;

const until = (what: string, isTrue: () => Promise<boolean>): Promise<unknown> =>
  waitUntil(120_000, what, () => isTrue().catch(() => false)).catch(async (error) => {
    console.log(await expect("list-units"), await expect("logs", "shop-db", "--tail", "40"));
    throw error;
  });

const untilLate = (name: string) =>
  until(`${name} is late`, async () => (await unit(`${name}.service`))?.health?.code === "slow-start");

const untilRunning = (name: string) => until(`${name} runs`, async () => (await subOf(name)) === "running");

/** Lets the database finish its start, and returns the versions that have been started. */
async function finishStart(): Promise<string> {
  await inDatabase("touch /tmp/up");
  for (const name of ["shop-db", "shop-app"]) await untilRunning(name);
  return (await inDatabase("xargs </data/starts")).trim();
}

test("apply stops waiting for a first start, whose dependants start later", async () => {
  writeShared(rig, {
    "plain.service": `[Service]\nType=notify\nNotifyAccess=all\nStateDirectory=plain
ExecStart=/bin/sh -c 'until [ -e /srv/nas/go ]; do sleep 1; done; systemd-notify --ready; exec sleep 9999'\n`,
  });

  await expect("start", "--no-block", `${shared}/plain.service`);
  const { code, stderr } = await apply(1, 65);
  await untilLate("shop-db");
  await untilRunning("shop-optional");
  assert.is(await subOf("shop-app"), "dead");
  assert.is(await finishStart(), "1");
  assert.is.not(code, 0, stderr);
  assert.is(await runInProject(home, "shop", "app", "cat /word"), "extra");
});

test("a slow release is not rolled back, and an image's check survives a pull in OCI format", async () => {
  const check = await (await home("shop.service")).exec(
    "sh",
    "-ec",
    `id=$(podman inspect --format '{{.Image}}' shop-db)
    cp -r "$(systemctl cat shop-db | grep -o '/[^ ]*/@image' | head -n 1)" /root/oci
    sed -i 's/docker.distribution.manifest.v2/oci.image.manifest.v1/; s/docker.container.image/oci.image.config/
      s/docker.image.rootfs.diff.tar.gzip/oci.image.layer.v1.tar/g' /root/oci/manifest.json
    podman pull -q dir:/root/oci >/dev/null; podman image inspect --format '{{json .HealthCheck}}' $id`,
  );

  const applying = apply(2, 150);
  await untilLate("shop-db");
  assert.match((await ctl(["cluster", "status"])).stdout, "is still starting");
  assert.is(await finishStart(), "1 2");

  const { code, stderr } = await applying;
  assert.is(code, 0, stderr);
  assert.is(check.trim(), "null");
});

test("a container with the unit and the script of release 0.6.0 is not killed either", async () => {
  // The project `old`, in which `app` waits for the health of `db`.
  for (const [name, text] of Object.entries(JSON.parse(release060.text("compose-slow-start.json")))) {
    writeShared(rig, { [`former/${name}`]: text });
  }

  writeShared(rig, { "former/old.prepare.sh": releasedComposeScript() });
  await ctl(["apply", `${shared}/former`, "--timeout", "1"]);
  await until("old-db is late", async () => (await unit("old-db.service"))?.health?.isStarting === true);

  const { stderr } = await ctl(["start", "old-db", "--timeout", "5"]);
  await runInProject(home, "old", "db", "touch /tmp/up");
  await untilRunning("old-app");

  assert.match(
    await (await home("old.service")).exec("systemctl", "show", "-P", "ExecStartPre", "old-db"),
    /pull --quiet dir:.*status=0/,
  );
  assert.match(stderr, /is still starting.*and keeps running/s);
});

test("a plain service with data outlasts systemd's default timeout", async () => {
  await untilLate("plain");
  writeShared(rig, { go: "" });
  await untilRunning("plain");
});

test("a slow recovery after a failover stays on its machine", async () => {
  await inDatabase("echo saved >/data/starts");
  await expect("backup", "run", "shop");

  await (await home("shop.service")).kill();
  await untilLate("shop-db");
  assert.is(await finishStart(), "saved 2");
});

test("the user can roll back a release that is still starting", async () => {
  await apply(3, 1);
  await until("the release starts", async () => (await inDatabase("tail -n 1 /data/starts")).trim() === "3");
  await expect("rollback", "--no-block", "shop-db");

  await until("the rollback starts", async () => (await inDatabase("tail -n 1 /data/starts")).trim() === "2");
  assert.is(await finishStart(), "saved 2 3 2");
});

test.run();
