import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { openScene, type Scene, startOf } from "../fixtures/scene.ts";

// Redis with the units of docs/reference/backup-units.md. Every machine where redis has been keeps a copy of its
// data, and only one of them is the newest.

const service = "app-redis.service";
const data = "/var/lib/app-redis-data";

skipFileIf(rigAvailable());
let scene: Scene;

const redis = async (...command: string[]) =>
  (await (await scene.home(service)).exec("redis-cli", ...command)).trim();

const untilIs = (value: string) =>
  waitUntil(40_000, `k is ${value}`, async () => (await redis("GET", "k").catch(() => "")) === value);

const elsewhere = async (): Promise<Machine> => {
  const home = await scene.home(service);
  return scene.rig.machines.find(({ name }) => name !== home.name) as Machine;
};

const save = (value: string) => redis("SET", "k", value).then(() => scene.expect("backup", "run", service));

test.before(async () => {
  scene = await openScene(import.meta.url);
  const directory = `${scene.rig.directory}/units`;
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-the-test\n");

  const where = ["--set", `directory=${data}`, "--set", "repository=/srv/nas/backups"];

  const make = (template: string, ...sets: string[]) =>
    scene.expect("render", template, ...sets, "-o", directory);

  await make(
    "redis.service",
    "--set=password=none",
    "--set",
    "mount=/var/lib",
    "--set",
    "local=yes",
    "--set",
    "restore=yes",
  );
  await make("restore.service", ...where);
  await make("backup.service", ...where);
  await scene.expect("submit", `${directory}/app-redis-restore.service`);
  await scene.expect("load", `${directory}/${service}`, `${directory}/app-redis-backup.service`);
  await scene.expect("backup", "init", service);
  await scene.expect("start", service);
});

test("a copy that an earlier placement left is not taken for the present one", async () => {
  const first = await scene.home(service);
  await save("alpha");
  await scene.expect("move", service, (await elsewhere()).address);
  await untilIs("alpha");
  await save("beta");
  await scene.expect("move", service, first.address);
  await untilIs("beta");

  await waitUntil(10_000, "the directory that the lossless move left is deleted", async () => {
    return !(await first.exec("ls", "/var/lib")).includes(".before-");
  });
});

test("the service itself has noted its start", async () => {
  const home = await scene.home(service);
  const [gate, noted] = ["placed", "ran"].map((directory) => `/run/flotilla/${directory}/${service}`);
  assert.is(await home.exec("cat", noted ?? ""), await home.exec("cat", gate ?? ""));
});

test("after a cut the latest snapshot is restored, and it is told what it lacks", async () => {
  await save("gamma");
  const lost = await scene.home(service);
  await lost.kill();

  const other = scene.rig.machines.find(({ name }) => name !== lost.name);
  await waitUntil(40_000, "it is placed elsewhere", async () => {
    const { machine } = (await scene.unit(service, other)) ?? {};
    return machine != null && machine.address !== lost.address;
  });

  await untilIs("gamma");
  await waitUntil(10_000, "an event tells it", async () =>
    /latest snapshot, which may lack the last \d+\.\d s of writes/.test(await scene.expect("events")),
  );

  await lost.boot();
  await scene.untilWhole();
});

test("without a snapshot it starts nowhere but where its newest data are", async () => {
  const [home, other] = [await scene.home(service), await elsewhere()];
  await redis("SET", "k", "delta");
  await other.exec("mv", "/srv/nas/backups", "/srv/nas/away");
  await home.kill();

  await waitUntil(40_000, "it says where its data are", async () => {
    const { stdout, stderr } = await scene.ctl(["status", service], other);
    return /the latest data of app-redis.service is on machine .*restored here: .*Fatal: /.test(
      stdout + stderr,
    );
  });

  await home.boot();
  await untilIs("delta");
  assert.is((await scene.home(service)).name, home.name);
  await other.exec("mv", "/srv/nas/away", "/srv/nas/backups");
});

test("without a final backup, planned operations are refused until the loss is accepted", async () => {
  const directory = `${scene.rig.directory}/units`;
  const sets = [`directory=${data}`, "repository=/srv/nas/backups", "stopped=no"];
  await scene.expect("render", "backup.service", ...sets.map((set) => `--set=${set}`), "-o", directory);
  await scene.expect("load", "--replace", `${directory}/app-redis-backup.service`);
  await scene.untilWhole();

  const home = await scene.home(service);
  const start = await startOf(home, service);
  const warning = /would lose the writes since its last backup/;

  for (const args of [
    ["move", service],
    ["machine", "drain", home.address],
  ]) {
    assert.match((await scene.refused(...args)).stderr, warning);
  }

  assert.match(await scene.expect("machine", "reboot", "--rolling", "--dry-run"), warning);
  assert.match((await scene.ctl(["rebalance", "--dry-run"])).stderr, warning);
  assert.is(await startOf(home, service), start);

  await scene.expect("machine", "drain", home.address, "--accept-data-loss");
  await untilIs("delta");
});

test.run();
