import "../../../features.ts";
import { readFileSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { parseUnitWith } from "../../../../src/core/unit/unit.ts";
import { kindNames } from "../../../../src/features/datasets/options/kinds.ts";
import { derivedUnitsFor } from "../../../../src/features/datasets/scripts/derived-units.ts";
import {
  btrfsScript,
  programLines,
  programScripts,
  programs,
  programText,
} from "../../../../src/features/datasets/scripts/program.ts";
import { programHash, replacementOf } from "../../../../src/features/datasets/scripts/released-programs.ts";
import {
  commitsSnapshots,
  embeddedProgram,
  withEmbeddedPrograms,
  withSuppliedPrograms,
} from "../../../../src/features/datasets/scripts/supplied-programs.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";
import { releasedPrograms } from "../../../released/programs.ts";

const released = releasedPrograms();

const service = parseUnitWith(
  "a.service",
  "[Service]\nExecStart=/bin/a\n[X-Flotilla]\nData=/a\nDataStandby=yes\n",
  [],
);

const derive = (standby) => derivedUnitsFor(service, { paths: { directory: "/a" }, standby });
const recordOf = ({ name, text, attachments }) => ({ name, text, files: attachments });
const filesOf = (record) => (withSuppliedPrograms(record).record.files ?? []).map(({ text }) => text.trim());

for (const [method, program] of [
  ["restic", programText("save")],
  ["btrfs", btrfsScript().trim()],
]) {
  test(`${method}: the program is supplied and not stored, unless an older member may lead`, () => {
    const units = derive(method);
    assert.ok(JSON.stringify(units.map(recordOf)).length < 6_000);
    assert.equal(filesOf(recordOf(units[1])), [program]);

    const { text, attachments } = withEmbeddedPrograms(units[1]);
    assert.ok(
      method === "restic" ? text.includes(programLines("save")) : attachments[0].text === btrfsScript(),
    );
  });
}

test("every program of the latest release has a replacement", () => {
  const { btrfs, embedded } = released;
  assert.is(replacementOf(btrfs), "btrfs-copy.sh", programHash(btrfs));
  assert.ok(embedded.length > 0);

  for (const { program, kind, text } of embedded) {
    const hint = `${program}.${kind}.sh has the hash ${programHash(embeddedProgram(text))}`;
    assert.ok(replacementOf(embeddedProgram(text)), hint);
    const more = kind === "mariadb" ? shellScript("features/datasets/scripts/kinds/mariadb-stopped.sh") : "";
    assert.equal(filesOf({ name: "a.service", text }), [more + programText(program, kind)], hint);
    assert.equal(filesOf({ name: "a.service", text: `${text}\nStandardInputText=edited` }), []);
  }
});

test("units that release 0.6.0 stored get the present programs, and keep their text", () => {
  const [, state] = readFileSync(
    new URL("../../../released/7967a7f-snapshot", import.meta.url),
    "utf8",
  ).split("\n");

  const units = new Map(
    JSON.parse(state)
      .units.map((entry) => [entry].flat().at(-1))
      .map((unit) => [unit.name, unit]),
  );

  const stored = units.get("flotilla-backup@over.service");
  const { record, steps } = withSuppliedPrograms(stored);
  assert.is(record.text, stored.text);
  assert.is.not(record.filesVersion, stored.filesVersion);
  assert.equal(steps, ["StandardInput=file:%t/flotilla-files/%n/save.files.sh"]);
  assert.ok(commitsSnapshots(stored));
  assert.ok(filesOf(units.get("flotilla-backup@both.service")).includes(btrfsScript().trim()));
  assert.not.ok(commitsSnapshots(units.get("flotilla-backup@nest.service")), "it is from release 0.5.0");
});

test("an embedded program counts as committing its snapshots only while it is unedited", () => {
  const record = recordOf(withEmbeddedPrograms(derive("restic")[1]));
  assert.ok(commitsSnapshots(record));

  const text = record.text.replace("on_standby commit snapshot", "true");
  assert.not.ok(commitsSnapshots({ ...record, text }));
});

test("no script of a program replaces a function of another", () => {
  const names = (text: string) => text.match(/^\w+(?=\(\))/gm) ?? [];
  const repeated = (text: string) => names(text).filter((name, index, all) => all.indexOf(name) < index);
  assert.equal(repeated(btrfsScript()), []);

  for (const program of programs.keys()) {
    for (const kind of kindNames) {
      assert.equal(
        repeated([...new Set(programScripts(program, kind))].join("\n")),
        [],
        `${program}, ${kind}`,
      );
    }
  }
});

test.run();
