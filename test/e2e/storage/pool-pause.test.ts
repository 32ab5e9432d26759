import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { basename } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { btrfsScript } from "../../../src/features/datasets/scripts/program.ts";
import { missing, skipFileIf } from "../../needs.ts";

// The pause around a btrfs snapshot, with real cgroups. Each test has its own mounts and processes, and pool-pause.sh replaces systemd.

skipFileIf(process.getuid?.() === 0 ? missing("mkfs.btrfs", "python3") : "not root");
const prelude = readFileSync(new URL("pool-pause.sh", import.meta.url), "utf8");

function shell(script: string): string {
  const root = mkdtempSync("/var/tmp/flotilla-pause-");
  const env = {
    PATH: process.env["PATH"],
    SHLVL: "2",
    ROOT: root,
    BACKUP_TAG: basename(root),
    SCRIPT: btrfsScript(),
  };
  const namespaces = ["--mount", "--pid", "--fork", "--mount-proc"];

  try {
    const args = [...namespaces, "bash", "-ec", prelude + script];
    return execFileSync("unshare", args, { env, encoding: "utf8" }).trim();
  } finally {
    rmSync(root, { recursive: true });
  }
}

test("the service and every other writer are frozen for the snapshot, and nothing else is", () => {
  const found = shell(`
    start service sleep 600
    start flotilla-command-1 sleep 600
    start reader sleep 600 <"$BACKUP_DIRECTORY/file"
    start writer sleep 600 3>>"$BACKUP_DIRECTORY/file"
    start neighbour sleep 600 3>>"$BACKUP_DIRECTORY-other"
    start ssh.service sleep 600 3>>"$BACKUP_DIRECTORY/file"
    start_mapper mapper "$BACKUP_DIRECTORY/file"
    start_container container rw
    start_container read-only ro
    snapshot_with 'list_frozen >"$ROOT/seen"' >/dev/null
    cat "$ROOT/seen"; echo then $(list_frozen) $(ls /run/flotilla-pauses)
    find "/run/$BACKUP_TAG-pause" -newermt now`);

  assert.equal(found.split("\n"), ["container", "flotilla-command-1", "mapper", "service", "writer", "then"]);
});

test("the service continues if the run is killed during the pause", () => {
  const found = shell(`
    start service sleep 600
    snapshot_with 'list_frozen; kill -9 $$' || echo killed
    await_thaw`);

  assert.is(found, "service\nkilled");
});

test("a pause ends at its deadline, and its snapshot does not count", () => {
  const found = shell(`
    start service sleep 600
    snapshot_with 'list_frozen; sed -i "1s/.*/0/" /run/flotilla-pauses/$$; await_thaw' || ls "$BACKUP_DIRECTORY.copies"`);

  assert.match(found, /^service\nbackup-no-pause: [^\n]+$/);
});

test.run();
