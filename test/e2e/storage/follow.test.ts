import { writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { writeStoredFiles } from "../../released/removed-templates.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { type Machine, rigAvailable } from "../../tools/rig/rig.ts";
import { nextCopy, shareCopyKey } from "../fixtures/local-disks.ts";
import { openScene, type Scene } from "../fixtures/scene.ts";

// A restic standby with stored units that use a key for all machines: redis is copied to the disk of another machine,
// and follows its copy.

const service = "app-redis.service";
const data = "/var/lib/app-redis-data";

skipFileIf(rigAvailable());
let scene: Scene;

const redis = async (...command: string[]) =>
  (await (await scene.home(service)).exec("redis-cli", ...command)).trim();

const untilIs = (value: string) =>
  waitUntil(40_000, `k is ${value}`, async () => (await redis("GET", "k").catch(() => "")) === value);

const untilCopied = () => nextCopy(scene, service);

test.before(async () => {
  scene = await openScene(import.meta.url);
  const directory = `${scene.rig.directory}/units`;
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=of-the-test\n");
  await shareCopyKey(scene.rig, directory, 'restrict,command="internal-sftp"');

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
  writeStoredFiles(directory, "restic", { "/srv/local/app-redis-data": data });
  await make("backup.timer", "--set", "every_s=5");

  const files = (...names: string[]) => names.map((name) => `${directory}/app-redis${name}`);
  await scene.expect("submit", ...files("-restore.service", "-backup.service"));
  await scene.expect("start", ...files(".service", "-backup.timer"));
});

test("it is copied to another machine, and starts there when its own is lost", async () => {
  await redis("SET", "k", "alpha");
  const [home, heir] = [await scene.home(service), await untilCopied()];
  assert.is.not(heir.name, home.name);

  await home.kill();
  await waitUntil(40_000, "it is placed elsewhere", async () => {
    const { machine } = (await scene.unit(service, heir)) ?? {};
    return machine != null && machine.address !== home.address;
  });

  await untilIs("alpha");
  assert.is((await scene.home(service)).name, heir.name);

  await waitUntil(10_000, "an event tells what is lost", async () =>
    /latest snapshot, which may lack the last \d+\.\d s of writes/.test(await scene.expect("events")),
  );

  const next = await untilCopied();
  assert.not.ok([home.name, heir.name].includes(next.name), "the third machine has the copies now");

  await home.boot();
  await scene.untilWhole();
});

test("a planned move loses nothing, wherever it goes", async () => {
  const [home, heir] = [await scene.home(service), await untilCopied()];
  const other = scene.rig.machines.find(({ name }) => name !== home.name && name !== heir.name) as Machine;
  for (const [value, machine] of [
    ["beta", other],
    ["gamma", heir],
  ] as const) {
    await redis("SET", "k", value);
    await scene.expect("move", service, machine.address);
    await untilIs(value);
  }
});

test("a machine that reboots keeps the copies, and without it another one gets them", async () => {
  const heir = await untilCopied();
  await heir.kill();
  await heir.boot();
  assert.is((await untilCopied()).name, heir.name);

  await heir.kill();
  const { address } = heir;
  const confirm = ["machine", "confirm-dead", address, `--confirm=${address}`];
  await waitUntil(20_000, "it is taken for dead", async () => (await scene.ctl(confirm)).code === 0);
  await redis("SET", "k", "delta");

  const next = await untilCopied();
  assert.not.ok([(await scene.home(service)).name, heir.name].includes(next.name));
});

test.run();
