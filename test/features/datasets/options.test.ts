import "../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit, parseUnitWith } from "../../../src/core/unit/unit.ts";
import { dataKinds, kindNames } from "../../../src/features/datasets/options/kinds.ts";
import { derivedUnitsFor } from "../../../src/features/datasets/scripts/derived-units.ts";
import { findTemplate } from "../../../src/template/find.ts";
import { renderTemplate } from "../../../src/template/render.ts";

const directory = "/var/lib/app";
const secret = { kind: "file", name: "restic.env", text: "RESTIC_PASSWORD=x\n" } as const;

const service = (kind: string) =>
  parseUnitWith(
    "app.service",
    `[Service]\nExecStart=/bin/app\n[X-Flotilla]\nData=${directory}\nDataBackup=/srv/app\nDataKind=${kind}\n`,
    [secret],
  );

for (const kind of kindNames) {
  test(`DataKind=${kind} and the backup template both follow the table of kinds`, async () => {
    const [, derived] = derivedUnitsFor(service(kind), { paths: { directory }, standby: undefined });
    const { name, text } = renderTemplate(await findTemplate("backup.service"), { kind, directory });
    for (const unit of [derived, parseUnit(name, text)]) {
      assert.match(unit.text, `\nEnvironment=BACKUP_KIND=${kind}\n`);
    }

    // Only the programs that the leader supplies can save a stopped MariaDB.
    assert.ok(derived.flotilla.backup.isForStopped);
    assert.is(parseUnit(name, text).flotilla.backup.isForStopped, !dataKinds.get(kind).suppliedScript);
  });
}

test("DataKind= refuses internal and unknown kinds", () => {
  for (const kind of ["postgresql-replicated", "constructor"]) assert.throws(() => service(kind), /DataKind/);
});

test.run();
