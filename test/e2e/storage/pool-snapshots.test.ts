import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { areAllReady } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { bootstrapWithPool, poolPackages } from "../fixtures/pool.ts";

const SERVICE = "db.service";
const DATA = "/srv/db";
const POOL = "/var/lib/flotilla-pool";
const COPIES = `${POOL}/${SERVICE}.copies`;
const LIMIT_MS = 60_000;

const rig = await openTestRig(import.meta.url, { machines: 3, packages: [...poolPackages, "python3"] });
const cluster = await bootstrapWithPool(rig, "512M", "[lease]\nttl_ms = 8000\n");
await cluster.expect("machine", "drain", "m3");

writeFileSync(
  `${rig.directory}/${SERVICE}`,
  `[Service]
ExecStart=/bin/sh -c 'touch ${DATA}/started; exec sleep infinity'
[X-Flotilla]
Data=${DATA}
DataStandby=yes
DataInterval=1h
FailoverDelay=0
`,
);

await cluster.expect("start", `${rig.directory}/${SERVICE}`);
const home = await cluster.home(SERVICE);
const standby = rig.machines.find((machine) => machine !== home)!;

const shell = (machine: Machine, script: string): Promise<string> => machine.exec("sh", "-ec", script);

const digest = (machine: Machine, directory = DATA): Promise<string> =>
  shell(machine, `cd ${directory}; sha256sum *`);

const journal = (machine: Machine): Promise<string> =>
  machine.exec("journalctl", "-o", "cat", "-u", `flotilla-backup@${SERVICE}`);

const tryBackup = async (): Promise<boolean> => (await cluster.ctl(["backup", "run", SERVICE])).code === 0;

const write = (machine: Machine, path: string, megabytes: number): Promise<string> =>
  shell(machine, `dd if=/dev/urandom of=${path} bs=1M count=${megabytes} conv=notrunc,fsync`);

const freeMb = async (machine: Machine): Promise<number> =>
  Number(await shell(machine, `sync -f ${POOL}; df -m --output=avail ${POOL} | tail -n 1`));

async function replicate(from: Machine, to: Machine): Promise<void> {
  await waitUntil(LIMIT_MS, "a snapshot is replicated", tryBackup).catch(async (cause) => {
    throw new Error((await journal(from)).slice(-2000), { cause });
  });
  assert.is(await digest(to, `$(ls -d ${COPIES}/* | tail -n 1)/data${DATA}`), await digest(from));
}

test("incremental transfers are exact, also after a failover and a move back", async () => {
  const program = readFileSync(new URL("../fixtures/change-files.py", import.meta.url), "utf8");
  let seed = 0;
  const change = (machine: Machine) => machine.exec("python3", "-c", program, DATA, String(seed++));

  const changeAndReplicate = async (from: Machine, to: Machine) => {
    for (let round = 0; round < 3; round++) {
      await change(from);
      await replicate(from, to);
    }
  };

  await changeAndReplicate(home, standby);
  const replicated = await digest(home);
  await change(home);
  await home.vanish();

  await waitUntil(
    LIMIT_MS,
    "the standby takes over",
    async () => (await standby.exec("systemctl", "show", "-P", "ActiveState", SERVICE)) === "active\n",
  );

  assert.is(await digest(standby), replicated);
  await home.boot();
  await waitUntil(LIMIT_MS, "the machine is back", () => areAllReady(cluster));
  await changeAndReplicate(standby, home);
  await change(standby);

  const moved = await digest(standby);
  await cluster.expect("move", SERVICE, home.name);
  assert.is(await digest(home), moved);

  await changeAndReplicate(home, standby);
  for (const machine of [home, standby]) assert.not.match(await journal(machine), "sending all data");
});

test("a difference that the standby cannot apply is replaced by a full transfer", async () => {
  await cluster.expect("move", SERVICE, standby.name);

  // Only the machine that created this file has its attribute.
  await shell(standby, `cp --reflink=always ${DATA}/no-cow ${DATA}/copy`);
  await replicate(standby, home);
  assert.match(await journal(standby), "sending all data");
  await cluster.expect("move", SERVICE, home.name);
});

test("a pool that is half full keeps the snapshots that the standby lacks", async () => {
  const names = async (): Promise<string[]> => (await shell(home, `ls ${COPIES}`)).trim().split("\n");
  const [oldest] = await names();
  await shell(standby, `cd ${COPIES}; btrfs subvolume delete ${oldest}/data; rm -r ${oldest}`);

  // A history that takes no space would be kept.
  await write(home, `${DATA}/table`, 10);
  await replicate(home, standby);
  await write(home, `${DATA}/table`, 10);
  await write(home, `${POOL}/other`, 220);

  const before = await names();
  await replicate(home, standby);

  const after = await names();
  assert.is(after[0], oldest);
  assert.ok(before.some((name) => !after.includes(name)));
  await shell(home, `rm ${POOL}/other; sync -f ${POOL}`);
});

test("the snapshots of a busy service fill neither pool", async () => {
  for (let round = 0; round < 10; round++) {
    await write(home, `${DATA}/table`, 60);
    await cluster.expect("backup", "run", SERVICE);
  }

  await replicate(home, standby);
});

test("a transfer that does not fit leaves nothing on the standby", async () => {
  await shell(
    standby,
    `for old in $(ls -d ${COPIES}/* | head -n -1); do btrfs subvolume delete $old/data; rm -r $old; done
    btrfs filesystem sync ${POOL}; btrfs subvolume sync ${POOL}`,
  );

  await write(standby, `${POOL}/other`, (await freeMb(standby)) - 40);
  await write(home, `${DATA}/table`, 60);
  assert.match((await cluster.ctl(["backup", "run", SERVICE])).stderr, /space|full/);
  await waitUntil(LIMIT_MS, "the space is free again", async () => (await freeMb(standby)) > 30);
});

test("while transfers fail, the service gets the space of its snapshots, and replication resumes later", async () => {
  // The first round deletes the earlier snapshots, and the second the last one.
  for (const name of ["other", "more"]) {
    await write(home, `${POOL}/${name}`, (await freeMb(home)) - 30);
    assert.not.ok(await tryBackup());
    if ((await shell(home, `find ${COPIES} -mindepth 1 -maxdepth 1 -type d`)) === "") break;
  }

  assert.is(await shell(home, `find ${COPIES} -mindepth 1 -maxdepth 1 -type d`), "");
  await write(home, `${DATA}/new`, 50);
  await shell(standby, `rm ${POOL}/other`);
  await replicate(home, standby);
});

test.run();
