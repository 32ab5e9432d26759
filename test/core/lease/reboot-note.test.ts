// Runs the guard's note_reboot alone, with a scripted clock. The rest of the guard kills and reboots, and never runs here.

import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../src/util/shell-script.ts";

/** The causes that reach the disk during a fence that kills at 100, reboots at 170, and is finished at `finishedAt`. */
function notedCauses(finishedAt: number, left = ""): string {
  const script = `D=$(mktemp -d); trap 'rm -r $D' EXIT; POSTPONE=3000 me=a now=0 over=100 end=170; echo $end >$D/fence.a
exec {quiet}</dev/null
clock() { ((now += 10)); ((now < ${finishedAt})) || : >$D/fence.a; }
outside() { false; }; set_up() { false; }; busy() { false; }; escaped() { false; }; is_inert() { false; }
sync() { read -r _ word rest <"$2"; echo -n "$word$rest "; }
${left}
${shellScript("core/lease/reboot-note.sh", { NOTE_FILE: "$D/note" })}
note_reboot`;

  return execFileSync("bash", ["-c", script], { encoding: "utf8" }).trim();
}

test("a fence that ends before its kill writes nothing, and a later one withdraws its note", () => {
  assert.is(notedCauses(90, "busy() { true; }"), "");
  assert.is(notedCauses(160, "busy() { ((now < 130)); }"), "processes unconfirmed none");
  assert.is(notedCauses(900, "busy() { true; }; is_inert() { ((now >= 130)); }"), "processes none");
  assert.is(notedCauses(160, "echo 1 >$D/unmounting.b"), "mount none");
  assert.is(notedCauses(160, "set_up() { true; }"), "setup none");
  assert.is(notedCauses(90, "outside() { true; }"), "outside none");
});

test.run();
