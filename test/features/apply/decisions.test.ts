import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropInPath } from "../../../src/core/lease/drop-in.ts";
import type { Wanted } from "../../../src/core/reconcile/wanted.ts";
import { findDrift } from "../../../src/features/apply/decisions/drift.ts";
import { parseShown } from "../../../src/features/apply/scripts.ts";

const name = "web.service";
const unitFile = `/run/systemd/system/${name}`;
const secret = `/run/flotilla-files/${name}/key`;

const wanted = {
  kind: "launched",
  text: "[Service]\n",
  dropIn: "# ours\n",
  files: [{ path: secret, text: "hunter2", mode: 0o600 }],
  rests: false,
} as unknown as Exclude<Wanted, { kind: "absent" }>;

/** What is found when the machine has these lines of `systemctl show`, and these files, beside or instead of the usual ones. */
function drift(
  shown: Readonly<Record<string, string>> = {},
  files: Readonly<Record<string, string>> = {},
  more: Partial<typeof wanted> = {},
) {
  const usual = {
    LoadState: "loaded",
    ActiveState: "active",
    SubState: "running",
    FragmentPath: unitFile,
    DropInPaths: `/usr/lib/systemd/system/service.d/10-x.conf ${dropInPath(name)}`,
    NeedDaemonReload: "no",
  };

  const lines = Object.entries({ ...usual, ...shown }).map(([key, value]) => `${key}=${value}`);
  const there = { [unitFile]: wanted.text, [dropInPath(name)]: wanted.dropIn, [secret]: "hunter2", ...files };
  const found = { shown: parseShown([name], `${lines.join("\n")}\n`), files: new Map(Object.entries(there)) };
  return findDrift(name, { ...wanted, ...more }, found, new Set([secret]));
}

test("what is there as it was pushed is no drift, nor is what comes with the machine", () => {
  assert.equal(drift(), []);
  assert.equal(drift({ ActiveState: "inactive" }, {}, { kind: "needed" }), []);
  assert.equal(drift({ ActiveState: "inactive" }, {}, { rests: true }), []);
});

test("a changed file is shown, but for a secret", () => {
  assert.equal(drift({}, { [unitFile]: "[Service]\nNice=5\n", [secret]: "other" }), [
    {
      kind: "file",
      path: unitFile,
      message: "the file was modified",
      pushed: "[Service]\n",
      found: "[Service]\nNice=5\n",
    },
    { kind: "file", path: secret, message: "the file was modified" },
  ]);
});

test("files of the machine's own, masks, and what was started or stopped are named", () => {
  const kinds = (...given: Parameters<typeof drift>) =>
    drift(...given).map(({ kind, path }) => [kind, path].join(" ").trim());

  const own = `/etc/systemd/system/${name}.d/mine.conf`;
  assert.equal(kinds({ DropInPaths: `${own} ${dropInPath(name)}` }), [`override ${own}`]);
  assert.equal(kinds({ FragmentPath: `/etc/systemd/system/${name}` }), [
    `override /etc/systemd/system/${name}`,
  ]);
  assert.equal(kinds({ LoadState: "masked", ActiveState: "inactive", FragmentPath: "" }), ["masked"]);
  assert.equal(kinds({ NeedDaemonReload: "yes" }), ["not-loaded"]);
  assert.equal(kinds({ ActiveState: "failed" }), ["stopped"]);
  assert.equal(kinds({}, {}, { kind: "loaded" }), ["started"]);
});

test("units are told apart by their order, also those that systemd does not know", () => {
  const shown = parseShown(
    ["a.service", "b.mount"],
    "LoadState=not-found\nDropInPaths=\n\nLoadState=loaded\n",
  );
  assert.is(shown.get("a.service")?.load, "not-found");
  assert.is(shown.get("b.mount")?.load, "loaded");
});

test.run();
