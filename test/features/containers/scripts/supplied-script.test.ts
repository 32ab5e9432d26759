import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitRecord } from "../../../../src/core/cluster/state.ts";
import { composeScript, placeholderScript } from "../../../../src/features/containers/scripts/compose.ts";
import { withSuppliedScript } from "../../../../src/features/containers/scripts/supplied-script.ts";
import { programHash } from "../../../../src/features/datasets/scripts/released-programs.ts";
import { releasedComposeScript } from "../../../released/compose-script.ts";
import { releasesWith } from "../../../released/release.ts";

const recordWith = (text: string) =>
  ({ text: "", files: [{ name: "shop.prepare.sh", text }], filesVersion: 1 }) as unknown as UnitRecord;

test("the placeholder and the script of every release are replaced", () => {
  const released = releasesWith("compose-render.tar.gz").map(releasedComposeScript);
  for (const text of [placeholderScript(), ...released]) {
    const { files, filesVersion } = withSuppliedScript(recordWith(text), undefined);
    assert.ok(files[0].text === composeScript(), `add ${programHash(text)} to releasedScripts in compose.ts`);
    assert.is.not(filesVersion, 1);
  }
});

test("the placeholder that clusters have stored is still recognized", () => {
  assert.is(programHash(placeholderScript()), "9965ece6d468cbbe");
});

test("an edited script stays", () => {
  const record = recordWith(`${releasedComposeScript()}# mine\n`);
  assert.equal(withSuppliedScript(record, undefined), record);
});

test("the volumes of a pinned image are listed beside the script", () => {
  const { files } = withSuppliedScript(recordWith(placeholderScript()), {
    id: "ab",
    layers: [],
    volumes: ["/a", "/b c"],
  });
  assert.equal(files[1], { name: "ab.volumes", text: "/a\n/b c\n" });
});

test.run();
