import "../../features.ts";
import { mkdirSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { listTemplates } from "../../../src/template/find.ts";
import { exampleSettings, exampleUnit, needsCluster, renderTemplate } from "../../../src/template/render.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openTestRig } from "../../tools/rig/test-rig.ts";

// Every template that needs no cluster, rendered with its documented example and used by hand: a machine with systemd, and no Flotilla.

const rig = await openTestRig(import.meta.url, { machines: 1 });
const [machine] = rig.machines as [Machine];
const shell = (script: string, ...args: string[]) => machine.exec("sh", "-ec", script, "sh", ...args);
const templates = (await listTemplates()).filter((template) => !needsCluster(template));
const units = new Map(templates.map((template) => [template.name, exampleUnit(template)]));

interface ByHand {
  /** What its `needs` asks for, as somebody would bring it about on this machine. */
  readonly prepare?: string;
  /** Shows that it does its work; fails otherwise. */
  readonly works: string;
}

/**
 * Templates whose example can run on one machine of the rig, in this order. One that is not here is started all the same,
 * and what systemd says of it is printed.
 */
const known: Readonly<Record<string, ByHand>> = {
  "bind.mount": { works: "touch /mnt/data/it; test -e /srv/nas/data/it" },
  "nfs.mount": {
    // A stand-in for mount.nfs: the host's kernel may have no NFS.
    prepare: "mkdir -p /srv/nas/srv/data; echo 127.0.0.1 nas.example.org >>/etc/hosts",
    works: "touch /mnt/nfs/it; test -e /srv/nas/srv/data/it",
  },
  "redis.service": {
    works:
      'for i in 1 2 3 4 5 6 7 8 9; do redis-cli SET a 1 && break; sleep 0.3; done; [ "$(redis-cli GET a)" = 1 ]',
  },
  "backup.service": {
    prepare:
      "umask 077; echo RESTIC_PASSWORD=by-hand >/etc/restic.env; RESTIC_PASSWORD=by-hand restic init -r /srv/nas/backups",
    works:
      "systemctl show -P Result app-redis-backup.service | grep -x success; " +
      "RESTIC_PASSWORD=by-hand restic -r /srv/nas/backups snapshots --json | grep short_id",
  },
  "backup.timer": {
    // Its service saves again without anybody asking.
    works:
      "before=$(systemctl show -P InvocationID app-redis-backup.service); for i in $(seq 100); do sleep 0.2; " +
      '[ "$(systemctl show -P InvocationID app-redis-backup.service)" = "$before" ] || break; done; ' +
      '[ "$(systemctl show -P InvocationID app-redis-backup.service)" != "$before" ]; systemctl stop app-redis-backup.timer',
  },
  "restore.service": {
    prepare:
      "systemctl stop app-redis.service; while systemctl show -P ActiveState app-redis-backup.service | grep -q ^activating; do systemctl stop app-redis-backup.service; sleep 0.1; done; " +
      "systemctl start mnt-data.mount; rm -rf /mnt/data/app-redis-data",
    works:
      'systemctl start app-redis.service; for i in 1 2 3 4 5 6 7 8 9; do [ "$(redis-cli GET a)" = 1 ] && exit; sleep 0.3; done; exit 1',
  },
  "redis-sentinel.service": { works: "redis-cli -p 26379 PING | grep PONG" },
  "redis@.service": {
    prepare: "systemctl stop app-redis.service",
    works: "redis-cli ROLE | grep -x master; redis-cli -p 26379 SENTINEL CKQUORUM redis | grep ^OK",
  },
  "instance@.service": {
    works:
      "for i in 1 2 3 4 5 6 7 8 9; do journalctl -u hello@1.service | grep 'hello from 1' && exit; sleep 1; done; exit 1",
  },
};

test.before(async () => {
  mkdirSync(`${rig.storage.directory}/data`);
  for (const template of templates) {
    const { name, text } = renderTemplate(template, exampleSettings(template));
    await shell('printf %s "$2" >"/etc/systemd/system/$1"', name, text);
  }
  await machine.exec("systemctl", "daemon-reload");
});

test("systemd-analyze verify accepts each", async () => {
  const missing: string[] = [];
  for (const [template, unit] of units) {
    const said = await shell('systemd-analyze verify --man=no "$1" 2>&1 || true', unit);
    const lines = said.split("\n").filter((line) => line !== "");
    const isOurs = (name: string | undefined) => [...units.values()].some((one) => one === name);
    const isMissing = (line: string) =>
      /is not executable: No such file or directory$/.test(line) ||
      (/Unit \S+ not found\.$/.test(line) && !isOurs(/Unit (\S+) not found/.exec(line)?.[1]));
    const faults = lines.filter((line) => !isMissing(line));
    assert.equal(faults, [], `${template}: ${faults.join("\n")}`);
    missing.push(...lines.filter((line) => line.includes(unit)).map((line) => `${template}: ${line}`));
  }
  console.log(`${units.size} templates verified`);
  for (const line of missing) console.log(`  not on this machine: ${line}`);
});

test("each works by hand, with systemctl alone", async () => {
  for (const [template, { prepare, works }] of Object.entries(known)) {
    const unit = units.get(template);
    assert.ok(unit, `${template} ships no more: take it from the list in this test`);
    if (prepare !== undefined) await shell(prepare);
    await shell('systemctl start "$1" || { systemctl status "$1"; exit 1; } >&2', unit ?? "");
    await shell(works);
  }
  // It has the port that others may want.
  await shell("systemctl stop app-redis.service");
  const others = [...units].filter(([template]) => known[template] === undefined);
  const reasons: string[] = [];
  for (const [template, unit] of others) {
    const said = await shell(
      'timeout 10 systemctl start "$1" 2>&1 || journalctl -q -u "$1" -n 3 -o cat; systemctl stop --no-block "$1" 2>&1',
      unit,
    ).catch(String);
    if (said.trim() !== "") reasons.push(`${template}: ${said.trim().split("\n").at(-1)}`);
  }
  console.log(`${units.size - reasons.length} of ${units.size} templates were started by hand`);
  for (const reason of reasons) console.log(`  not started, ${reason}`);
});

test.run();
