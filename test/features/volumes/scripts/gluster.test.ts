import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, symlinkSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { glusterDriver } from "../../../../src/features/volumes/scripts/drivers.ts";

// The driver against stand-ins. test/e2e/storage/gluster.test.ts has the real programs.

let directory = "";
const put = (file: string, text: string) => writeFileSync(`${directory}/${file}`, text);

const brick = (host: string, status: string) =>
  `Brick ${host}:/srv/data\nStatus: ${status}\nTotal Number of entries: 0\n\n`;

const setStatus = (status: string) => put("info", brick("m1", "Connected") + brick("m2", status));
const fullHeals = () => readFileSync(`${directory}/calls`, "utf8").split("full").length - 1;

function ask(stale: string): string {
  const env = {
    PATH: `${directory}:${process.env["PATH"]}`,
    TMPDIR: directory,
    GLUSTER_NOTES: directory,
    FLOTILLA_STALE: stale,
  };

  const args = ["-c", glusterDriver, "gluster", "copies", "data"];
  const { status, stdout, stderr } = spawnSync("bash", args, { env, encoding: "utf8" });
  return status === 0 ? stdout.trim().replace("m1 whole\n", "") : `exit ${status}: ${stderr}`;
}

const ageLog = () => utimesSync(`${directory}/.data.heal`, 1, 1);

test.before.each(() => {
  directory = mkdtempSync(`${tmpdir()}/gluster-`);
  for (const program of ["gluster", "glusterfs", "umount", "sleep", "systemctl", "systemd-run"]) {
    symlinkSync(fileURLToPath(new URL("gluster.sh", import.meta.url)), `${directory}/${program}`);
  }

  setStatus("Connected");
  put("full", "");
  put("statistics", "Type of crawl: FULL\n\nCrawl is in progress\nType of crawl: INDEX\n");
});

test.after.each(() => rmSync(directory, { recursive: true }));

test("replicas that stayed in sync need no full heal", () => {
  assert.is(ask(""), "m2 whole");
  assert.is(fullHeals(), 0);
});

test("a replica that returns without pending entries is whole only after a full heal", () => {
  assert.is(ask("m2"), "m2 rebuilding");
  put("active", "");
  assert.is(ask("m2"), "m2 rebuilding");

  rmSync(`${directory}/active`);
  assert.is(ask("m2"), "m2 whole");
  assert.is(fullHeals(), 1);
});

test("each outage gets its own heal, also one that this machine did not see", () => {
  ask("m2");
  setStatus("Transport endpoint is not connected");
  assert.is(ask("m2"), "m2 away 0 entries");

  setStatus("Connected");
  assert.is(ask("m2"), "m2 rebuilding");

  ageLog();
  assert.is(ask("m2"), "m2 rebuilding");
  assert.is(fullHeals(), 3);
});

for (const verb of ["full", "statistics"]) {
  test(`a failure of "heal ${verb}" is reported, and retried later`, () => {
    rmSync(`${directory}/${verb}`);
    ask("m2");
    assert.match(ask("m2"), new RegExp(`^exit 1: .*the full heal failed: cat: ${verb}`, "s"));

    put(verb, "");
    ageLog();
    assert.is(ask("m2"), "m2 rebuilding");
    assert.is(ask("m2"), "m2 whole");
  });
}

test.run();
