// Runs the script that reads a machine's memory: on this host's own kernel, and on fixtures for what needs cgroup v2 or a kill.

import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir, totalmem } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Reading } from "../../../src/features/memory/decisions/readings.ts";
import { memoryScript, parseReading } from "../../../src/features/memory/scripts/hooks.ts";

const root = mkdtempSync(`${tmpdir()}/flotilla-memory-`);
test.after(() => rmSync(root, { recursive: true }));

function read(files: Record<string, string | number>, args: string[], proc = `${root}/proc`): Reading {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${root}/${name}`), { recursive: true });
    writeFileSync(`${root}/${name}`, `${text}\n`, { mode: 0o755 });
  }

  const env = {
    PATH: `${root}:${process.env["PATH"]}`,
    FLOTILLA_CGROUP_ROOT: root,
    FLOTILLA_PROC_ROOT: proc,
  };

  const command = ["--norc", "-c", memoryScript(), "memory", ...args];
  return parseReading(execFileSync("bash", command, { env, encoding: "utf8", stdio: "pipe" }));
}

const machine = {
  "proc/meminfo": "MemTotal: 1000 kB\nMemFree: 10 kB\nMemAvailable: 40 kB",
  "proc/vmstat": "pgfault 7\noom_kill 2",
};

test("a service uses its memory without the file cache, or else that of its processes", () => {
  const files = {
    systemctl:
      "#!/bin/sh\necho 'ControlGroup=/a\nId=a\n\nId=b\nControlGroup=/b\n\nControlGroup=\nId=stopped'",
    journalctl: "#!/bin/sh",
    "a/memory.stat": "anon 1000\nfile 9000\nshmem 200\nactive_anon 900",
    "b/payload/cgroup.procs": process.pid,
  };

  const { units, totalBytes, availableBytes } = read(files, ["unknown", "a", "b", "stopped"], "/proc");

  assert.equal([...units.keys()], ["a", "b"]);
  assert.is(units.get("a"), 1200);
  assert.ok(units.get("b")! > 2 ** 20);
  assert.ok(totalBytes === totalmem() && availableBytes > 0);
});

test("the journal is searched only after a kill, and a cgroup's limit is no shortage of the machine", () => {
  const entry = (agoS: number) =>
    JSON.stringify({
      __REALTIME_TIMESTAMP: String((Date.now() - agoS * 1000) * 1000),
      MESSAGE_ID: "fe6faa94e7774663a0da52717891d8ef",
      UNIT: "a.service",
    });

  const journalWith = (kernelLine: string) => ({
    ...machine,
    journalctl: `#!/bin/sh\ncase "$*" in *--dmesg*) echo '${kernelLine}' ;; *) echo '${entry(9_000)}\n${entry(100)}' ;; esac`,
  });

  const exhausted = journalWith("Out of memory: Killed process 7 (a)");

  const quiet = read(exhausted, ["2"]);
  assert.equal(
    [quiet.availableBytes, quiet.killCount, quiet.kills.size, quiet.wasExhausted],
    [40_960, 2, 0, false],
  );

  const { kills, wasExhausted } = read(exhausted, ["1"]);
  assert.ok(wasExhausted);
  assert.ok(
    kills.get("a.service")! >= 100_000 && kills.get("a.service")! < 9_000_000,
    "the latest kill counts",
  );

  assert.not(read(journalWith("Memory cgroup out of memory: Killed process 7 (a)"), ["1"]).wasExhausted);
});

test("a kill by earlyoom is a shortage, and is attributed to the unit that exits next", () => {
  const at = (agoS: number, fields: object) =>
    JSON.stringify({ __REALTIME_TIMESTAMP: String((Date.now() - agoS * 1000) * 1000), ...fields });

  const kill = { _SYSTEMD_UNIT: "earlyoom.service", MESSAGE: "sending SIGKILL to process 7 uid 0" };

  const exit = (UNIT: string, EXIT_STATUS: string) => ({
    MESSAGE_ID: "98e322203f7a4ed290d09fe03c09fe15",
    UNIT,
    EXIT_STATUS,
  });

  const files = {
    ...machine,
    "system.slice/earlyoom.service/cgroup.procs": 55,
    "proc/55/io": "syscr: 900\nsyscw: 8",
    journalctl: `#!/bin/sh\ncase "$*" in *--dmesg*) ;; *) cat ${root}/journal ;; esac`,
    journal: [
      at(300, exit("killed-by-hand.service", "9")),
      at(200, kill),
      at(197, exit("container.service", "137")),
      at(196, exit("second.service", "9")),
      at(150, kill),
      at(149.9, kill),
      at(149, exit("one.service", "137")),
      at(148, exit("other.service", "137")),
      at(100, kill),
      at(95, exit("much-later.service", "9")),
    ]
      .reverse()
      .join("\n"),
  };

  const reading = read(files, ["2"]);
  assert.equal([...reading.kills.keys()].sort(), ["container.service", "one.service", "other.service"]);
  assert.ok(reading.wasExhausted);

  assert.not(read(files, [String(reading.killCount)]).wasExhausted, "the journal is not searched again");
  rmSync(`${root}/system.slice`, { recursive: true });
});

test("a journal or a figure that cannot be read fails the reading", () => {
  assert.throws(
    () => read({ ...machine, journalctl: "#!/bin/sh\necho broken >&2; exit 1" }, ["1"]),
    /broken/,
  );
  assert.throws(() => read({ ...machine, "proc/meminfo": "MemTotal: 1000 kB" }, ["2"]), /MemAvailable/);
});

test.run();
