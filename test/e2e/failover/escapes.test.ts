import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { bootstrapCluster } from "../../tools/rig/cluster.ts";
import { openContainerRig, podmanPackages } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { commandsOn, importTools } from "../fixtures/commands.ts";
import { poolPackages } from "../fixtures/pool.ts";

// Scripts that leave their exclusive units through Docker and through a login session, beside a container that does not.

skipFileIf(rigAvailable());

const packages = [
  ...podmanPackages,
  "docker.io",
  "docker-cli",
  "docker-compose",
  "busybox-static",
  ...poolPackages,
];

const rig = await openContainerRig({ name: "test-escapes", machines: 3, packages }, [
  "/var/lib/containers",
  "/var/lib/docker",
]);

const cluster = await bootstrapCluster(rig, undefined, {}, "[lease]\nttl_ms = 10000\n");
const { ctl, expect, home } = cluster;
const { write, start } = commandsOn(cluster);
await importTools(rig.machines);

await Promise.all(
  rig.machines.map((one) =>
    one.exec("sh", "-ec", "systemctl start docker; docker import /root/image.tar tools"),
  ),
);

const loop = (file: string): string => `while :; do hostname >>${file}; sleep 0.1; done`;
const docker = "docker run -d --restart=always -h $(hostname)";

const scripts = {
  login: `sudo su -c "setsid -f sh -c 'exec 3>>$2/log; ${loop("$2/log")}'"`,
  volume: `${docker} --network=none -v $2:/data tools sh -c '${loop("/data/log")}'`,
  port: `${docker} -p 6500:80 -v /srv/nas:/nas tools sh -c 'httpd; ${loop("/nas/port/log")}'`,
};

const names = Object.keys(scripts);

const writersOf = (name: string): string[] =>
  readFileSync(`${rig.storage.directory}/${name}/log`, "utf8")
    .trim()
    .split("\n")
    .filter((line, index, all) => line !== all[index - 1]);

async function reported(): Promise<string> {
  const { problems } = await cluster.client().call("GET /v1/ready", { query: { look: false } });
  return problems
    .flatMap(({ kind, unit }) => (kind === "process-escaped" ? unit : []))
    .sort()
    .join(" ");
}

let first: Machine;

test("escapes are critical problems, but a container, its backup and a command in it are none", async () => {
  const container =
    "[Container]\nImage=localhost/tools\nPull=never\nPublishPort=6501:80\nVolume=/var/lib/good:/data\nStopTimeout=0";
  await expect(
    "start",
    write(
      "good.container",
      container,
      `Exec=sh -c "exec httpd -f 3>/data/log"`,
      "[Service]\nStateDirectory=good",
      "[X-Flotilla]\nData=/var/lib/good\nDataStandby=yes\nDataInterval=10s\nPort=http:6501",
    ),
  );

  start(["exec", "good", "sh", "-c", "sleep 100 3>/data/exec"]);

  const files = Object.entries(scripts).map(([name, script]) => {
    mkdirSync(`${rig.storage.directory}/${name}`);
    writeFileSync(`${rig.storage.directory}/${name}.sh`, `${script}\nexec sleep infinity\n`);

    return write(
      `${name}.service`,
      `[Service]\nExecStart=/bin/sh /srv/nas/${name}.sh ${name === "port" ? "" : `--dir /srv/nas/${name}`}`,
      `[X-Flotilla]\nExclusive=yes\nFailoverDelay=1s\n${name === "port" ? "Port=http:6500" : "MaxDataLoss=infinity"}`,
      name === "login" ? "" : "[X-Fleet]\nMachineOf=login.service",
    );
  });
  await expect("start", "--no-block", ...files);

  const expected = "login.service port.service volume.service";
  await waitUntil(70_000, "all are reported", async () => (await reported()) === expected).catch(async () =>
    assert.unreachable((await ctl(["cluster", "status"])).stdout),
  );
});

test("the fence ends them before the failover, without a reboot", async () => {
  first = await home("login.service");
  const boot = first.bootId();
  first.partition();
  await waitUntil(90_000, "another machine writes", () => names.every((name) => writersOf(name).length > 1));
  await sleep(3_000);
  first.heal();

  assert.equal(
    names.map((name) => writersOf(name).length),
    [2, 2, 2],
    await first.exec("journalctl", "-u", "flotilla-guard@*", "-n40"),
  );
  assert.is(first.bootId(), boot);
});

test("a unit leaves its machine only when its escaped process has ended", async () => {
  const machine = await home("volume.service");
  const { code, stderr } = await ctl(["unload", "volume.service", "--timeout=6"]);
  assert.is.not(code, 0);
  assert.match(stderr, /process \d+ in \S+ writes to \/srv\/nas\/volume/);

  await machine.exec("sh", "-c", "docker rm -f $(docker ps -q)");
  await expect("unload", "volume.service", "--timeout=60");
});

test.run();
