import { readFileSync, writeFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntil } from "../../tools/rig/process.ts";
import { checkout } from "../../tools/rig/release.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";
import { postgresqlPackages } from "../fixtures/postgresql.ts";

const rig = await openTestRig(import.meta.url, {
  machines: 1,
  releases: ["trixie"],
  packages: [...postgresqlPackages, "btrfs-progs"],
  binds: [{ from: checkout, to: "/checkout", isReadOnly: true }],
});

const machine = rig.machines[0]!;

test("backup-programs.test.ts and repository.test.ts also pass with restic 0.18 and PostgreSQL 17", async () => {
  assert.match(await machine.exec("restic", "version"), /^restic 0\.18\./);
  writeFileSync(`${rig.storage.directory}/output`, "");

  // It takes longer than one command on a machine may.
  const script = `PATH=/usr/lib/postgresql/17/bin:$PATH
cd /checkout && node test/e2e/backups/backup-programs.test.ts &&
  node test/e2e/backups/repository.test.ts; echo "exit status $?"`;

  await machine.exec(
    "systemd-run",
    "--expand-environment=no",
    "-p",
    "StandardOutput=file:/srv/nas/output",
    "sh",
    "-c",
    script,
  );

  const output = () => readFileSync(`${rig.storage.directory}/output`, "utf8");
  await waitUntil(600_000, "the tests have ended", () => /^exit status/m.test(output()));
  assert.match(output(), /Passed: +[1-9].*^exit status 0$/ms, output());
});

test.run();
