import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { release0120 } from "../../released/release.ts";
import { areAllReady, flotillactl } from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";

// In a project that release 0.12.0 has deployed, a server that ends is down, and a stopped service holds back no other.

skipFileIf(rigAvailable());
const { rig, release, old, upgrade, clusterFile, cluster } = await openFormerRelease(
  import.meta.url,
  [],
  () => openPodmanRig({ name: "test-compose-down", machines: 3, packages: ["busybox-static", "restic"] }),
  release0120,
);

useOwnPodmanStorage(rig);
const project = `${rig.storage.directory}/site`;

const untilStopped = (first) => ({
  build: "image",
  command: ["sh", "-c", `trap 'exit 0' TERM; ${first}; sleep 9999 & wait`],
});

const server = untilStopped("httpd -p 80 -h /site");
const healthcheck = { test: ["CMD", "sh", "-c", "true"], interval: "5s" };

const services = {
  announce: { build: "image", command: "sleep 3", ports: ["5353:5353/udp"] },
  db: { ...server, healthcheck, volumes: ["data:/data"] },
  mail: { ...server, ports: ["8025:80"], restart: "on-failure" },
  migrate: { build: "image", command: "sh -c true" },
  seed: { build: "image", command: "sleep 3", healthcheck },
  report: { build: "image", command: ["sh", "-c", "trap 'exit 0' USR1; sleep 9999 & wait"] },
  sidecar: { ...untilStopped(":"), depends_on: { mail: { condition: "service_started", restart: true } } },
  web: {
    ...server,
    ports: ["8080:80"],
    depends_on: {
      mail: { condition: "service_started" },
      db: { condition: "service_healthy" },
      migrate: { condition: "service_completed_successfully" },
    },
  },
  worker: { ...untilStopped(":"), container_name: "worker" },
};

const home = () => cluster.home("site.service");
const shell = async (script) => (await (await home()).exec("sh", "-ec", script)).trim();
const running = () => shell("podman ps --format '{{.Names}}' | sed s/site-// | sort | xargs");
const containers = () => shell("podman ps -q | sort");
const jobs = () => shell("systemctl show -P InvocationID site-announce site-migrate site-report site-seed");
const stateOf = async (service) => (await cluster.unit(`site-${service}.service`)).observed[0].active;

const expectDown = (service) =>
  waitUntil(30_000, `${service} is listed as failed`, async () => (await stateOf(service)) === "failed");

function apply(program, ...options) {
  const { CONTAINERS_STORAGE_CONF } = process.env;
  return start(program, ["apply", project, ...options], { CONTAINERS_STORAGE_CONF });
}

async function page() {
  const url = `http://${(await home()).address}:8080`;
  return (await fetch(url, { signal: AbortSignal.timeout(2_000) })).text();
}

const expectServed = () =>
  waitUntil(120_000, "web answers", async () => (await page().catch(String)) === "site\n");

test("the upgrade finds a server that has ended, and neither it nor apply restarts the others", async () => {
  mkdirSync(`${project}/image`, { recursive: true });
  writeFileSync(
    `${project}/compose.yaml`,
    JSON.stringify({ services, volumes: { data: null }, "x-flotilla": { failover_delay: "1s" } }),
  );
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nCOPY root /\n");

  await rig.machines[0].exec(
    "sh",
    "-ec",
    `cd /srv/nas/site/image; mkdir -p root/bin root/site; cd root; echo site >site/index.html
    cp /usr/bin/busybox bin; for name in sh sleep httpd; do ln -s busybox bin/$name; done`,
  );

  await old("bootstrap", clusterFile, "--yes");
  const deployed = await apply(`${release}/bin/flotillactl`);
  assert.is(deployed.exitCode, 0, deployed.stderr);

  await shell("podman kill --signal USR1 site-report");
  await waitUntil(
    30_000,
    "the jobs have completed",
    async () => !/announce|report|seed/.test(await running()),
  );
  await shell("podman stop site-web");
  const before = [await containers(), await jobs()];
  assert.is(await stateOf("web"), "active");

  await upgrade();
  await expectDown("web");

  const unchanged = await apply(flotillactl);
  assert.equal([await containers(), await jobs()], before);

  const repaired = await apply(flotillactl, "--repair");
  assert.is(repaired.exitCode, 0, repaired.stderr);
  await expectServed();
  assert.is(await jobs(), before[1]);
  assert.match(unchanged.stderr, /meant to keep running/);
  assert.is(unchanged.exitCode, 1);
});

for (const [service, script] of [
  ["mail", "podman stop site-mail"],
  ["db", "kill $(podman inspect -f '{{.State.Pid}}' site-db)"],
  ["worker", "podman kill --signal TERM worker"],
  ["worker", "podman restart worker || true"],
  ["web", "podman kill site-web"],
]) {
  test(`${service} is down after ${script}, until the project is started`, async () => {
    const events = async () => (await cluster.expect("events")).split("its container has ended").length;
    const [all, before, count] = [await running(), await jobs(), await events()];

    await shell(script);
    await expectDown(service);
    await waitUntil(30_000, "an event records it", async () => (await events()) === count + 1);

    const check = await cluster.ctl(["cluster", "status", "--check"]);
    const left = await running();
    await cluster.expect("start", "site");

    assert.match(check.stdout + check.stderr, `site-${service}.service`);
    assert.is.not(check.code, 0);
    assert.is(left, all.replace(RegExp(`${service} | ${service}$`), ""));
    assert.equal([await running(), await jobs()], [all, before]);
  });
}

test("the owner's container is kept if it has a service's container_name", async () => {
  const image = await shell("podman inspect -f '{{.Image}}' worker");
  await cluster.expect("stop", "site-worker");
  await shell(`podman run -d --name worker --network none --stop-timeout 0 ${image} sleep 9999`);
  await shell("podman exec worker sh -c 'echo precious >/note'");

  await cluster.expect("start", "site-worker");
  const kept = "$(podman ps -aq --filter name=worker-replaced-)";

  assert.is(await shell(`podman cp ${kept}:/note - | tar -xO`), "precious");
  assert.is(await running(), "db mail sidecar web worker");
});

test("a start that follows the end at once has its effect", async () => {
  await shell("podman stop site-web");
  await cluster.expect("start", "site-web");
  await expectServed();
});

test("a service restarts while its dependency is down, and its start brings that back", async () => {
  await shell("podman kill site-db");
  await expectDown("db");
  await cluster.expect("restart", "site-web");
  assert.match(await running(), /^mail sidecar web/);

  await cluster.expect("stop", "site");
  await cluster.expect("start", "site-web");
  assert.is(await running(), "db mail web");
});

test("a service survives a restart, move, drain, reboot and power cut while its dependencies are stopped", async () => {
  await cluster.expect("start", "site");
  await cluster.expect("stop", "site-db", "site-mail", "site-sidecar", "site-migrate");
  await cluster.expect("backup", "run", "site");
  await cluster.expect("ready");

  const drain = async () => {
    const { name } = await home();
    await cluster.expect("machine", "drain", name);
    await cluster.expect("machine", "undrain", name);
  };

  const reboot = async () => {
    await (await home()).reboot();
    await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));
  };

  const cutPower = async () => {
    await cluster.expect("backup", "run", "site");
    await waitUntil(120_000, "ready passes", async () => (await cluster.ctl(["ready"])).code === 0);
    await (await home()).vanish();
  };

  for (const action of [
    () => cluster.expect("restart", "site-web"),
    () => cluster.expect("move", "site"),
    drain,
    reboot,
    cutPower,
  ]) {
    await action();
    await expectServed();
    assert.not.match(await running(), /db|mail/, String(action));
  }
});

test.run();
