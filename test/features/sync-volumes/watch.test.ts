import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { shellScript } from "../../../src/util/shell-script.ts";
import { missing, testUnless } from "../../needs.ts";

/** Watches a volume of 2G that never grows. Each sample is `WRITTEN:USED` in MiB, and lasts 0.1 s of simulated time. */
function watch(samples, { isFull = false, watchdog = "0" } = {}) {
  const state = mkdtempSync(`${tmpdir()}/flotilla-watch-`);
  const machine = `
    run=${state} state=${state} now=0 samples=(${samples})
    echo 1 0 db.service >$state/up; ${isFull ? ": >$state/full" : ""}
    tick() { ((now / 10 < \${#samples[@]} || BASH_SUBSHELL)) || exit 0
      sample=\${samples[now / 10]:-$sample} now=$((now + 10)) written=$((\${sample%:*} * mib)); }
    stat() { echo $mib 1984 $((1984 - \${sample#*:})); }
    systemctl() { case $* in *Environment*) echo A=1 ;; *Watchdog*) echo ${watchdog} ;; *) echo request ;; esac; }
    pause() { began=$now; }; resume() { echo "pause $(((now - began) / 100))"; }\n`;

  const script = shellScript("features/sync-volumes/scripts/watch.sh").replace(
    /^(?=usage=\(\))/m,
    () => machine,
  );

  try {
    return execFileSync("bash", ["-c", script, "watch", "db", "200"], { encoding: "utf8" })
      .split("\n")
      .filter(Boolean)
      .sort();
  } finally {
    rmSync(state, { recursive: true });
  }
}

const burst = "0:512 512:1024 600:1112";

test("a burst requests growth, and pauses the service once", () => {
  assert.equal(watch(burst), ["pause 30", "request"]);
});

test("space that XFS reserves behind a slow append is no burst", () => {
  assert.equal(watch("0:512 8:1024"), []);
});

test("a service does not wait for a volume that cannot grow ahead of it", () => {
  assert.equal(watch(burst, { isFull: true }), ["request"]);
});

testUnless(missing("systemd-analyze"))("a pause ends before the service's watchdog expires", () => {
  assert.equal(watch(burst, { watchdog: "1min 15s" }), ["pause 25", "request"]);
});

test.run();
