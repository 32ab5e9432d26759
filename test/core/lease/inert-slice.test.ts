// Runs the end of a fence (lease.md, rule 32) on a directory that stands for the slice's cgroup. `reboot` only prints.

import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { defaultLease } from "../../../src/core/lease/bound.ts";
import { guardScript } from "../../../src/core/lease/guard.ts";
import { shellScript } from "../../../src/util/shell-script.ts";

const lastResort = /^last_resort\(\) \{.*?^\}$/ms.exec(guardScript(defaultLease))?.[0];

/** Runs `steps` after the kill of a fence that ends at 170. The slice still has a process. Returns whether the fence reboots. */
function reboots(steps: string): boolean {
  const script = `D=$(mktemp -d); trap 'rm -r $D' EXIT; mkdir $D/outside
exec {quiet}<> <(:) 2>/dev/null
SLICE=$D me=a now=100 end=170 mounts=()
populate() { echo "populated $1" >$D/cgroup.events; }
populate 1; echo 0 >$D/cgroup.freeze
nap() { ((now += TICK)); }
clock() { now=$end; }
postponed() { false; }
escaped() { false; }
left_outside_slice() { escaped; }
exclusive_left() { ! is_empty || left_outside_slice; }
reboot() { echo reboots; }
${shellScript("core/lease/inert-slice.sh")}
${lastResort}
${steps}
last_resort; exit 0`;

  return execFileSync("bash", ["-c", script], { encoding: "utf8" }).includes("reboots");
}

const inert = "freeze_slice; populate 0; mark_if_inert";

/** The check in a process of its own does not answer in time. */
const slowFork = "needs_reboot() { read -r -t 0.5 -u $quiet; false; }";

test("a killed process causes a reboot until it has left the slice", () => {
  assert.ok(reboots("freeze_slice; mark_if_inert"));
});

test("a process that enters an inert slice causes none, even if the slice was empty only for a moment", () => {
  assert.not.ok(reboots(`${inert}; freeze_slice; populate 1`));
  assert.not.ok(
    reboots("nap() { ((now += TICK)); populate $((now != 133)); }; freeze_slice; mark_if_inert; populate 1"),
  );
});

test("a slice is not inert while it is thawed, or while something is left outside it", () => {
  assert.ok(reboots("populate 0; mark_if_inert; echo 1 >$D/cgroup.freeze; populate 1"));
  assert.ok(reboots(`left_outside_slice() { true; }; ${inert}`));
});

test("a slice is inert only in its own fence and until a thaw, whichever guard freezes it again", () => {
  const thawed = `${inert}; echo 0 >$D/cgroup.freeze; populate 1`;
  assert.ok(reboots(thawed));
  assert.ok(reboots(`${thawed}; freeze_slice`));
  assert.ok(reboots(`${thawed}; me=b freeze_slice`));
  assert.ok(reboots(`${inert}; end=900; populate 1`));
});

test("an escaped process that is found later still causes a reboot", () => {
  assert.ok(reboots(`${inert}; escaped() { true; }`));
});

test("a slow check causes a reboot only where it may be blocked", () => {
  assert.not.ok(reboots(`${slowFork}; populate 0`));
  assert.not.ok(reboots(`${slowFork}; mounts=(/mnt); ${inert}`));
  assert.ok(reboots(`${slowFork}; mounts=(/mnt); populate 0`));
  assert.ok(reboots(`${slowFork}; echo in pam=su >$D/outside/a.service; populate 0`));
});

test.run();
