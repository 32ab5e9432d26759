import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { addDisks } from "../fixtures/local-disks.ts";
import { postgresqlPackages, postgresqlPrograms } from "../fixtures/postgresql.ts";
import { TRUST, untilInSync } from "../fixtures/replica-set.ts";
import { openScene } from "../fixtures/scene.ts";

const scene = await openScene(import.meta.url, "[lease]\nttl_ms = 15000\n", postgresqlPackages);
const { rig, expect, ctl } = scene;
await addDisks(rig, "2G", "ext4");
scene.write("restic.env", "RESTIC_PASSWORD=of-the-test");
scene.write("pg_hba.conf", ...TRUST);
const directory = `${rig.directory}/units`;
const common = ["mount=/srv/local", "interval=1h", `programs=${await postgresqlPrograms(rig.machines[0])}`];

const render = (template: string, ...settings: string[]) =>
  expect("render", template, ...[...common, ...settings].map((one) => `--set=${one}`), "-o", directory);

await render("postgresql@.service", "name=db", "hba=pg_hba.conf", "backup=/srv/nas/data/db");
await render("postgresql.service", "name=single", "local=yes", "port=5433", "backup=/srv/nas/data/single");
await expect("apply", directory);

const servers = [
  {
    unit: "db@.service",
    port: 5432,
    machine: (await untilInSync(scene)).primary.host,
    damage: "chown root:root wal",
    repair: "chown postgres: wal",
  },
  {
    unit: "single.service",
    port: 5433,
    machine: await scene.home("single.service"),
    damage: `mkdir "wal/$(sql 'SELECT pg_walfile_name(pg_current_wal_lsn() + 1)').new"`,
    repair: "rmdir wal/*.new",
  },
];

const runOn = ({ machine, port }: (typeof servers)[number], script: string) =>
  machine.exec(
    "sh",
    "-ec",
    `sql() { runuser -u postgres -- psql -p${port} -XqAtc "$1"; }; cd "$(sql 'SHOW data_directory')/.."; ${script}`,
  );

const untilReported = (...units: string[]) =>
  waitUntil(90_000, `the failing archivers are [${units}]`, async () => {
    const { problems } = await scene.client().call("GET /v1/ready", { query: { look: false } });
    const failing = problems.filter(({ kind }) => kind === "wal-archive-failing");
    return String(failing.map(({ unit }) => unit).sort()) === String(units);
  }).catch(async (error) => assert.unreachable(`${error}\n${await expect("cluster", "status")}`));

test("a backup fails, and names the archiver", async () => {
  for (const server of servers) {
    await expect("backup", "run", server.unit);
    await runOn(server, `${server.damage}; sql 'CREATE TABLE t ()'; sql 'SELECT pg_switch_wal()'`);
    assert.match((await scene.refused("backup", "run", server.unit)).stderr, "WAL archiver is failing");
  }
});

test("cluster status reports it, and ready fails", async () => {
  await untilReported("db@.service", "single.service");
  for (const { unit } of servers) {
    assert.match(await expect("cluster", "status"), `${unit} has a failing WAL archiver`);
    const { code, stdout } = await ctl(["ready", "--no-look", "--unit", unit.replace("@.service", "@*")]);
    assert.match(stdout, "failing WAL archiver");
    assert.is(code, 1);
  }
});

test("after the repair, the next backup succeeds and the problem ends", async () => {
  for (const server of servers) {
    await runOn(server, server.repair);
    await expect("backup", "run", server.unit);
  }

  await untilReported();
});

test.run();
