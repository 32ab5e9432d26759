import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropRestoredCopy } from "../../../src/features/sync-volumes/decisions/restored-copy.ts";
import { engineFile } from "../../../src/features/sync-volumes/scripts.ts";
import { mirrored } from "./volume.ts";

const root = mkdtempSync(`${tmpdir()}/flotilla-ticks-`);
test.after(() => rmSync(root, { recursive: true }));

test("after a boot, a copy connects only if it has the tick that its peer remembers", () => {
  const engine = engineFile().text;
  const script = `${engine.slice(0, engine.lastIndexOf("\n}\n") + 3)}
    state=. directory=. copy=1 disk=Consistent role=Secondary peer_role=Primary io=r
    order+=([copy]=1 [peer]=b [peer_copy]=2 [mode]=paired [role]=secondary)
    observe() { :; }
    obey() { order+=([least_tick]=$1 [peer_tick]=$2); compare_ticks >/dev/null; may_connect; echo "$standing $tick $peer_tick $?"; }
    boot() { rm ticks; copy= peer_role=Unknown; }
    touch data.img metadata.img; write_record . 1 record
    obey 0 7; cp record backup; obey 1 8; write_record . 2 record
    boot; obey unknown ''; obey 2 8
    boot; cp backup record; obey 2 8; obey unknown ''`;

  const output = execFileSync("bash", ["-c", script], {
    cwd: root,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  });
  assert.equal(output.trim().split("\n"), [
    ...["checked 1 7 0", "checked 2 8 0"],
    ...["unchecked 2 8 1", "checked 2 8 0"],
    ...["behind 1 7 1", "behind 1 7 1"],
  ]);
});

test("the volume continues with the copy that has not gone back", () => {
  const current = { epoch: mirrored.epoch, disk: "current", mount: "yes" };
  const rebooted = { ...current, disk: "unverified", mount: "no" };
  const behind = { ...rebooted, ticks: { isBehind: true } };
  const decide = (a, b, more = {}) =>
    dropRestoredCopy({ ...mirrored, ...more }, { reportOf: (id) => ({ a, b })[id] });

  assert.is(decide(rebooted, rebooted), undefined);
  assert.equal(decide(current, behind), { phase: "alone", secondary: null });
  assert.equal(decide(behind, current), { isFaulty: true });
  assert.is(decide(rebooted, behind).phase, "forced");
  assert.is(decide(rebooted, behind, { hasDiskError: true }), undefined);
  assert.is(decide(behind, rebooted, { phase: "alone" }), undefined, "a stale secondary needs consent");
});

test.run();
