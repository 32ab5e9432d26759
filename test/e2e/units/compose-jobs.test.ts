import { mkdirSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import {
  areAllReady,
  clusterFile,
  flotillactl,
  lossLimitLine,
  openCluster,
} from "../../tools/rig/cluster.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { rigAvailable } from "../../tools/rig/rig.ts";
import { start } from "../../tools/rig/run-client.ts";
import { commandsOn } from "../fixtures/commands.ts";
import { runInProject } from "../fixtures/compose.ts";

// Only what a Compose file says runs: no job twice, no surplus replica, and no container that was set aside.

skipFileIf(rigAvailable());
const rig = await openPodmanRig({
  name: "test-compose-jobs",
  machines: 2,
  packages: ["busybox-static", "restic"],
});

// Containers are slow on a busy host, which must cause neither a timeout nor a failover.
const LIMIT_MS = 300_000;
const cluster = openCluster(rig, LIMIT_MS);
const file = `${rig.directory}/operator/cluster.toml`;
const settings = clusterFile(rig, {}, `${lossLimitLine}[lease]\nttl_ms = 60000\n`);

mkdirSync(`${rig.directory}/operator`, { recursive: true });
writeFileSync(file, settings.replace(/(?<=member = true.*)member = true/s, "member = false"));

useOwnPodmanStorage(rig);
const { call } = commandsOn(cluster);
const project = `${rig.storage.directory}/site`;

const container = (script, more = {}) => ({ build: "image", command: ["sh", "-c", script], ...more });
const lasting = (first, more = {}) => container(`trap 'exit 0' TERM; ${first}; sleep 9999 & wait`, more);
const job = (name, more = {}) => container(`echo ${name} >>/data/runs`, { volumes: ["data:/data"], ...more });

const services = {
  seed: job("seed", { environment: { REVISION: 1 } }),
  notice: job("notice"),
  web: lasting("httpd -p 80 -h /data", {
    volumes: ["data:/data"],
    depends_on: { seed: { condition: "service_completed_successfully" } },
  }),
};

const home = () => cluster.home("site.service");
const shell = async (script) => (await (await home()).exec("sh", "-ec", script)).trim();
const isUp = async () => /site-web/.test(await shell("podman ps --format '{{.Names}}'").catch(String));

async function runs() {
  await waitUntil(120_000, "web runs", isUp);
  await waitUntil(60_000, "notice has ended", async () => {
    const { observed } = await cluster.unit("site-notice.service");
    return observed[0]?.sub === "exited" && observed[0].start === "done";
  });

  return (await runInProject(cluster.home, "site", "web", "cat /data/runs"))
    .trim()
    .split("\n")
    .sort()
    .join(" ");
}

async function apply(more = {}) {
  const definition = { services: { ...services, ...more }, volumes: { data: null } };
  writeFileSync(`${project}/compose.yaml`, JSON.stringify(definition));

  const { code, stdout, stderr } = await cluster.ctl(["apply", project]);
  assert.is(code, 0, stdout + stderr);
  return stdout + stderr;
}

test("a move does not repeat a job, even one that completed without a record", async () => {
  mkdirSync(`${project}/image`, { recursive: true });
  writeFileSync(`${project}/image/Dockerfile`, "FROM scratch\nCOPY root /\n");

  await rig.machines[0].exec(
    "sh",
    "-ec",
    `mkdir -p /srv/nas/site/image/root/bin; cd /srv/nas/site/image/root/bin
    cp /usr/bin/busybox .; for name in sh sleep httpd cat; do ln -s busybox $name; done`,
  );

  const { exitCode, stderr } = await start(flotillactl, ["bootstrap", file, "--yes"], {}, LIMIT_MS);
  assert.is(exitCode, 0, stderr);
  await apply();

  const areRecorded = async () => /notice.*seed/s.test(await shell("ls /var/lib/flotilla-compose/site"));
  await waitUntil(60_000, "both jobs are recorded", areRecorded);

  // A new leader finds them as an upgrade leaves them.
  await shell("rm -r /var/lib/flotilla-compose/site/completed-* /run/flotilla-compose/@jobs");
  await rig.machines[0].exec("systemctl", "restart", "flotillad");
  await waitUntil(LIMIT_MS, "both jobs are recorded again", areRecorded);

  await cluster.expect("move", "site");
  assert.is(await runs(), "notice seed");
});

test("restart and a release repeat a job, and run is not taken for one", async () => {
  await cluster.expect("restart", "site-notice");
  assert.is(await runs(), "notice notice seed");

  const { stdout } = await call(["run", "site-seed", "sh", "-c", "echo hello"]);
  assert.is(stdout.trim(), "hello");

  // Only a secret changes, and the project starts anew.
  await cluster.expect("stop", "site");
  services.seed.environment.REVISION = 2;
  await apply();
  assert.is(await runs(), "notice notice seed seed");
});

test("a paused container is down", async () => {
  const isShown = async () => /site-web.*paused/.test((await cluster.ctl(["ps", "site"])).stdout);
  await shell("podman pause site-web");
  await waitUntil(40_000, "ps shows it", isShown);

  const check = await cluster.ctl(["cluster", "status", "--check"]);
  await shell("podman unpause site-web");
  await waitUntil(40_000, "ps no longer shows it", async () => !(await isShown()));

  assert.match(check.stdout + check.stderr, "its container is paused");
  assert.is.not(check.code, 0);
});

test("a reboot starts neither a job nor the container that apply has set aside", async () => {
  const image = await shell("podman inspect -f '{{.Image}}' site-web");
  await shell(`podman create --name db --restart always --network none --stop-timeout 0 ${image} sleep 9999`);

  services.db = lasting(":", { container_name: "db" });
  const [aside] = /db-replaced-\w+/.exec(await apply());

  const machine = await home();
  await machine.reboot();
  await waitUntil(120_000, "every machine is ready", () => areAllReady(cluster));

  assert.is(await runs(), "notice notice seed seed");
  assert.match(await machine.exec("systemctl", "is-active", "podman-restart.service"), /^active/);
  assert.match(
    await machine.exec("podman", "inspect", "-f", "{{.State.Status}}", aside),
    /^(created|exited)/,
  );
  assert.not.match(await machine.exec("systemctl", "--failed", "--no-legend"), /podman|netavark/);
});

test("a job that listens can be released", async () => {
  for (const REVISION of [1, 2]) {
    const environment = { REVISION };
    await apply({
      warm: container("httpd -p 80; sleep 4", { environment }),
      front: lasting(":", { environment, depends_on: ["warm"] }),
    });
  }

  assert.is((await cluster.unit("site-warm.service")).observed[0].sub, "exited");
});

test.run();
