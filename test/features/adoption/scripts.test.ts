// Runs the scripts of an adoption in a temporary directory, with a systemctl that answers from files.
// test/e2e/units/packaged-services.test.ts runs them with systemd.

import { spawnSync } from "node:child_process";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { blockScript, handBackScript, readScript } from "../../../src/features/adoption/scripts/hooks.ts";
import { withDurableWrites } from "../../../src/util/shell-script.ts";

let root = "";
const at = (path: string): string => join(root, path);
const read = (path: string): string => fs.readFileSync(at(path), "utf8");
const block = "usr/local/lib/systemd/system/a.service.d/zz-flotilla.conf";

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    fs.mkdirSync(dirname(at(path)), { recursive: true });
    fs.writeFileSync(at(path), text, { mode: 0o755 });
  }
}

function run(script: string, ...args: string[]): { status: number | null; stdout: string; stderr: string } {
  const text = withDurableWrites(script)
    .replace(/^((?:.* )?(?:units|files|run|kept|etc|blocks)=\/.*)$/gm, (line) =>
      line.replaceAll("=/", `=${root}/`),
    )
    .replaceAll("{/usr/local,/usr,}", `${root}/usr`);

  const env = { PATH: `${root}/bin:${process.env["PATH"]}` };
  return spawnSync("bash", ["-c", text, "script", ...args], { env, encoding: "utf8" });
}

function succeed(script: string, ...args: string[]): void {
  const { status, stderr } = run(script, ...args);
  assert.is(status, 0, stderr);
}

test.before.each(() => {
  root = fs.realpathSync(fs.mkdtempSync(`${tmpdir()}/adoption-`));
  write({
    "bin/systemctl": `#!/bin/sh\necho "$*" >>${root}/calls\n[ "$1" != show ] || cat "${root}/shown/$3"\n`,
    "bin/sync": "#!/bin/sh\n",
    "shown/ActiveState,FragmentPath": "ActiveState=inactive",
    "shown/NeedDaemonReload": "no",
    "shown/KillMode": "control-group",
    "shown/Environment": `BACKUP_DIRECTORY=${root}/pool/a BACKUP_MOUNTS=${root}/home/a/data`,
    "etc/systemd/system/.keep": "",
    "usr/lib/systemd/system/a.service": "",
    "run/systemd/system/a.service": "",
    "run/systemd/system/a.service.d/zz-flotilla.conf": "",
    "run/systemd/system/flotilla-restore@a.service": "",
    [`pool/a${root}/home/a/data/row`]: "1",
  });
});

test.after.each(() => fs.rmSync(root, { recursive: true }));

const stage = ["stage", "launched:a.service", "ran:a.service"];

for (const [name, path] of [
  ["a drop-in", "run/systemd/system/a.service.d/cluster.conf"],
  ["another of its files", "run/flotilla-files/a.service/main.conf"],
] as const) {
  test(`an adopted service keeps a secret that ${name} names`, () => {
    const directory = path.endsWith("main.conf") ? "/run/flotilla-files/a.service" : "%t/flotilla-files/%n";
    write({ [block]: "x", [path]: `Key=${directory}/key\n`, "run/flotilla-files/a.service/key": "hidden" });
    succeed(handBackScript(), ...stage);
    succeed(handBackScript(), "install", "a.service");
    assert.is(read("var/lib/flotilla-kept/files/a.service/key"), "hidden");
  });
}

test("files reach their paths only when the cluster has let go of the service", () => {
  write({ "run/flotilla-files/a.service/flotilla-paths.sh": `echo $1 >>${root}/steps` });
  succeed(handBackScript(), ...stage);
  succeed(handBackScript(), "discard", "a.service");
  assert.is(read("steps"), "check\n");
  assert.equal(fs.readdirSync(at("var/lib/flotilla-kept"), { recursive: true }), ["leaving"]);

  succeed(handBackScript(), ...stage);
  fs.rmSync(at("run/flotilla-files"), { recursive: true });
  succeed(handBackScript(), "install", "a.service");
  assert.is(read("steps"), "check\ncheck\ninstall\n");
});

test("another adoption puts the kept files away, and its undo brings them back", () => {
  const keys = ["var/lib/flotilla-kept/files/a.service/key", "run/flotilla-files/a.service/key"];
  const paths = [...keys, "etc/systemd/system/a.service.d/zz-flotilla-kept.conf"];
  write(Object.fromEntries(paths.map((path) => [path, "kept"])));
  succeed(blockScript(), "add", "a.service");
  assert.equal(paths.map(at).filter(fs.existsSync), []);

  succeed(handBackScript(), "undo", "launched:a.service");
  succeed(handBackScript(), "install", "a.service");
  assert.equal(paths.map(read), ["kept", "kept", "kept"]);
});

test("a service gets its data back", () => {
  succeed(handBackScript(), ...stage);
  succeed(handBackScript(), "install", "a.service");
  assert.is(read("home/a/data/row"), "1");
});

test("a service is not staged while its dataset is missing", () => {
  fs.rmSync(at("pool"), { recursive: true });
  assert.match(run(handBackScript(), ...stage).stderr, /pool\/a, which is missing/);
  assert.not(fs.existsSync(at("var/lib/flotilla-kept/leaving/a.service/complete")));
});

test("a service is not staged if systemd does not say where its data are", () => {
  fs.rmSync(at("shown/Environment"));
  assert.is.not(run(handBackScript(), ...stage).status, 0);
});

test("the data are not copied through a link of the service's user", () => {
  write({ "home/.keep": "", "other/.keep": "" });
  fs.symlinkSync(at("other"), at("home/a"));
  fs.chmodSync(at("home"), 0o777);
  if (process.getuid?.() === 0) fs.lchownSync(at("home/a"), 1, 1);

  assert.match(run(handBackScript(), ...stage).stderr, /home\/a is a symbolic link/);
  assert.equal(fs.readdirSync(at("other")), [".keep"]);
});

test("the stop of the original leaves no process behind", () => {
  write({ "shown/KillMode": "process" });
  succeed(blockScript(), "add", "a.service");
  assert.match(read(block), "[Service]\nSendSIGKILL=yes\nKillMode=control-group\n");
});

test("a block that was written before an interruption is loaded", () => {
  write({ [block]: "x", "shown/NeedDaemonReload": "yes" });
  succeed(blockScript(), "add", "a.service");
  assert.match(read("calls"), "daemon-reload");
});

test("a unit that cannot be disabled stays blocked", () => {
  const link = "run/systemd/generator/all.service.wants/a.service";
  write({ [block]: "x", [link]: "" });
  succeed(blockScript(), "only");
  assert.ok(fs.existsSync(at(block)));

  fs.rmSync(at(link));
  succeed(blockScript(), "only");
  assert.not(fs.existsSync(at(block)));
});

test("a machine's own unit is reported while it runs, although no package provides it", () => {
  write({ "etc/systemd/system/own.service": "" });
  assert.is(run(readScript(), "own.service").stdout, "");

  write({
    "shown/ActiveState,FragmentPath": "ActiveState=active\nFragmentPath=/etc/systemd/system/own.service",
  });
  assert.is(run(readScript(), "own.service").stdout, "own.service running\n");
});

test.run();
