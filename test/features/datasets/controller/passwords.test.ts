import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Catalog } from "../../../../src/core/schedule/catalog.ts";
import { parseUnitWith, type Unit } from "../../../../src/core/unit/unit.ts";
import { changedPasswords } from "../../../../src/features/datasets/controller/passwords.ts";
import { derivedUnitsFor } from "../../../../src/features/datasets/scripts/derived-units.ts";
import { primaryUnitsFor } from "../../../../src/features/replica-sets/scripts.ts";

/** The units whose repository is tried when the secret file gets another line. */
function tried(name: string, option: string, line = "RESTIC_PASSWORD=new"): string[] {
  const unitWith = (more: string): Unit =>
    parseUnitWith(
      name,
      `[Service]\nExecStart=/bin/app\n[X-Flotilla]\nData=/var/lib/app\nDataBackup=/srv/nas/app\n${option}\n`,
      [{ kind: "file", name: "restic.env", text: `RESTIC_PASSWORD=old\n${more}\n`, mode: 0o600 }],
    );

  const known = unitWith("");
  const storage = {
    paths: { directory: "/var/lib/app" },
    standby: known.flotilla.data?.standby && ("restic" as const),
  };

  const units = [known, ...derivedUnitsFor(known, storage), ...primaryUnitsFor(known)];
  const catalog = { get: (wanted: string) => units.find((unit) => unit.name === wanted) } as Catalog;
  return changedPasswords(catalog, unitWith(line)).map(([by]) => by);
}

test("a new password is tried on every repository that uses it", () => {
  const [backup, archive] = ["flotilla-backup@app.service", "flotilla-archive@app.service"];
  assert.equal(tried("app.service", ""), [backup]);
  assert.equal(tried("app.service", "DataStandby=yes"), [archive]);
  assert.equal(tried("app.service", "DataStandby=restic"), [backup, archive]);
  assert.equal(tried("app@1.service", "PrimaryHook=postgresql"), [backup]);
});

test("another setting or another repository is not tried", () => {
  assert.equal(tried("app.service", "", "AWS_ACCESS_KEY_ID=1"), []);
  assert.equal(tried("app.service", "", "RESTIC_PASSWORD=new\nRESTIC_REPOSITORY=/srv/nas/new"), []);
});

test.run();
