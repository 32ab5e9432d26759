import * as assert from "uvu/assert";
import { postgresqlPackages, postgresqlPrograms } from "./postgresql.ts";
import { waitUntil } from "./process.ts";
import { openScene } from "./scene.ts";

/** A cluster on which db.service is PostgreSQL on local disks. */
export async function openDatabase(testFile, packages = []) {
  const scene = await openScene(testFile, "", [...postgresqlPackages, ...packages]);
  // restic and initdb keep the cores busy.
  await scene.expect("lease", "--ttl=8000");
  const directory = `${scene.rig.directory}/units`;
  const settings = [
    "name=db",
    "local=yes",
    "port=5433",
    `programs=${await postgresqlPrograms(scene.rig.machines[0])}`,
  ];
  scene.write("restic.env", "RESTIC_PASSWORD=of-the-test");
  const sql = async (text) =>
    (
      await (
        await scene.home("db.service")
      ).exec("runuser", "-u", "postgres", "--", "psql", "-p5433", "-XqAtc", text)
    ).trim();
  const count = () => sql("SELECT count(*) FROM t");
  const insert = () =>
    sql("CREATE TABLE IF NOT EXISTS t (n int); INSERT INTO t VALUES (1); SELECT count(*) FROM t");
  return {
    ...scene,
    sql,
    count,
    insert,
    /** Returns the path of the unit file. */
    render: async (...sets) => {
      await scene.expect(
        "render",
        "postgresql.service",
        ...[...settings, ...sets].flatMap((set) => ["--set", set]),
        "-o",
        directory,
      );
      return `${directory}/db.service`;
    },
    expectLosslessMove: async () => {
      const [rows, from] = [await insert(), await scene.home("db.service")];
      await scene.expect("move", "db.service");
      assert.is.not((await scene.home("db.service")).name, from.name);
      assert.is(await count(), rows);
    },
    expectFailover: async () => {
      const rows = await insert();
      await scene.expect("backup", "run", "db.service");
      await (await scene.home("db.service")).kill();
      await waitUntil(60_000, "it answers elsewhere", async () => (await count().catch(() => "")) === rows);
    },
  };
}
