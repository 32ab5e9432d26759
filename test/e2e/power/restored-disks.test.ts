import { mkdirSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { clusterFile, openCluster } from "../../tools/rig/cluster.ts";
import { vanishTogether } from "../../tools/rig/machine.ts";
import { openPodmanRig, useOwnPodmanStorage } from "../../tools/rig/podman.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { type DiskSnapshot, restoreDisk, snapshotDisk } from "../../tools/rig/snapshots.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";
import { sqlOn, untilInSync } from "../fixtures/replica-set.ts";

// Each kind of data on a machine that goes back in time. The services run on m2, and m1 is the only member.

skipFileIf(rigAvailable());
const packages = ["busybox-static", ...poolPackages, ...postgresqlPackages];
const rig = await openPodmanRig({ name: "test-restored-disks", machines: 3, packages });
useOwnPodmanStorage(rig);

const [m1, m2, m3] = rig.machines as [Machine, Machine, Machine];
const cluster = openCluster(rig);
const { expect } = cluster;
const LIMIT_MS = 90_000;

const protections = {
  btrfs: "DataStandby=yes",
  restic: "DataStandby=restic\nDataInterval=1h",
  repository: "DataBackup=/srv/nas/repository\nDataInterval=1h",
};

const services = [...Object.keys(protections), "shop"];
const fileOf = (name: string) =>
  name === "shop" ? "/var/lib/flotilla-compose/shop/volumes/data/value" : `/var/lib/${name}/value`;

async function eventually(what: string, attempt: () => Promise<unknown>): Promise<void> {
  let failure: unknown;
  const succeeds = () =>
    attempt().then(
      () => true,
      (error) => sleep(1_000, !(failure = error)),
    );
  await waitUntil(LIMIT_MS, what, succeeds).catch(() => assert.unreachable(`${what}: ${failure}`));
}

const expectOutput = (args: string[], pattern: RegExp) =>
  eventually(args.join(" "), async () => assert.match((await cluster.ctl(args)).stdout, pattern));

const write = (value: string) =>
  Promise.all(services.map((name) => m2.exec("sh", "-ec", `printf ${value} >$0; sync $0`, fileOf(name))));

const save = () =>
  Promise.all(services.map((name) => eventually(`${name} is saved`, () => expect("backup", "run", name))));

async function expectValue(value: string, names = services, home = m2): Promise<void> {
  for (const name of names) {
    await eventually(`${name} runs`, () => home.exec("systemctl", "is-active", name));
    assert.is(`${name}: ${await home.exec("cat", fileOf(name))}`, `${name}: ${value}`);
  }
}

const sql = async (statement: string) => sqlOn((await untilInSync(cluster)).primary.host, statement);

function step(name: string, body: () => Promise<void>): void {
  test(name, () =>
    body().catch(async (error) => {
      console.log(
        name,
        error,
        (await cluster.ctl(["cluster", "status"])).stdout,
        (await cluster.ctl(["events"])).stdout,
      );
      console.log(await m2.exec("journalctl", "-n80", "-u", "flotilla-restore@*", "-u", "flotilla-backup@*"));
      throw error;
    }),
  );
}

async function deploy(): Promise<void> {
  const directory = `${rig.directory}/operator`;
  const settings =
    'max_data_loss = "5min"\npool = { size = "1G" }\npool_interval = "10s"\n[lease]\nttl_ms = 60000\n';
  const file = clusterFile(rig, {}, settings).replace(/(?<=name = "m[23]"\n.*\nmember = )true/g, "false");
  mkdirSync(directory);
  writeFileSync(`${directory}/cluster.toml`, file);
  await expect("bootstrap", `${directory}/cluster.toml`, "--yes");

  const project = `${rig.storage.directory}/shop`;
  const web = `{ build: ., command: busybox sleep 9999, stop_signal: SIGKILL, volumes: ["data:/data"] }`;
  mkdirSync(`${project}/bin`, { recursive: true });
  await m1.exec("sh", "-ec", "cd /srv/nas/shop/bin; cp /usr/bin/busybox .; ln -s busybox sh");
  writeFileSync(`${project}/Dockerfile`, "FROM scratch\nCOPY bin /bin\n");
  writeFileSync(`${project}/compose.yaml`, `services:\n  web: ${web}\nvolumes: { data: }\n`);
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=test\n");

  const units = Object.entries(protections).map(([name, protection]) => {
    const options = `[X-Fleet]\nMachineMetadata=host=m2\nMachineMetadata=host=m3\n[X-Flotilla]\nData=/var/lib/${name}\n${protection}`;
    writeFileSync(`${directory}/${name}.service`, `[Service]\nExecStart=/bin/sleep infinity\n${options}\n`);
    return `${directory}/${name}.service`;
  });

  for (const { name } of [m1, m3]) await expect("machine", "drain", name);
  await Promise.all([expect("start", ...units), expect("apply", project)]);
  for (const { name } of [m1, m3]) await expect("machine", "undrain", name);

  await expect(
    "render",
    "postgresql@.service",
    "--set=name=db",
    `--set=clients=${rig.networks.privatePrefix}0/24`,
    "-o",
    directory,
  );
  await expect("start", `${directory}/db@.service`);
}

let backups: DiskSnapshot[] = [];

step("a restored machine gets the newest data of each service", async () => {
  await deploy();
  await write("old");
  await save();

  const standby = (await untilInSync(cluster)).standbys.find(({ host }) => host === m2);
  if (standby) await expect("switchover", standby.unit);
  await sql("CREATE TABLE value AS SELECT 'old' AS text");
  backups = await Promise.all(rig.machines.map(snapshotDisk));

  await write("copied");
  await sql("UPDATE value SET text = 'copied'");
  await save();
  await restoreDisk(backups[1]);
  await m2.boot();

  await expectValue("copied");
  assert.is(await sql("TABLE value"), "copied");
  await expectOutput(["cluster", "status"], /(m2 has gone back in time.*--snapshot set-aside[\s\S]*){4}/);
});

step("the command of the notice chooses the older data", async () => {
  await Promise.all(
    services.map((name) =>
      expect("backup", "restore", `${name}.service`, "--snapshot", "set-aside", "--yes"),
    ),
  );
  await expectValue("old");
});

step("a power cut keeps the writes since the last copy", async () => {
  await write("uncopied");
  await m2.vanish();
  await m2.boot();
  await expectValue("uncopied");
});

step("a restored standby is noticed, and gets the data again", async () => {
  await restoreDisk(backups[2]);
  await m3.boot();
  await expectOutput(["events"], /replica of restic.service .* has gone back in time/);

  // sshd may block m2 for a while, because the restored machine had outdated keys at first. A move then stops nothing.
  const moved = ["btrfs", "restic"];
  await Promise.all(moved.map((name) => eventually(`${name} moves`, () => expect("move", name, "m3"))));
  await expectValue("uncopied", moved, m3);
  assert.is(await sql("TABLE value"), "copied");
});

step("machines that are all restored start with what they have", async () => {
  await vanishTogether(rig.machines);
  for (const backup of backups) await restoreDisk(backup);
  await Promise.all(rig.machines.map((machine) => machine.boot()));

  await expectValue("old");
  assert.is(await sql("TABLE value"), "old");
});

test.run();
