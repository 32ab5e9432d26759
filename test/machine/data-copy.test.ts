import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { backupSteps, markCommand, restoreSteps } from "../../src/machine/data-copy.ts";

// The scripts run for real, in a directory that stands for a machine.

const test = suite<{ machine: Machine }>("data-copy");
const by = "app-restore.service";

interface Machine {
  readonly directory: string;
  readonly data: string;
  write(text: string): void;
  /** The last stay that is noted beside the data. */
  noted(): string | undefined;
  run(argv: readonly string[]): { status: number | null; said: string };
  /** Runs the line of that name as systemd would. */
  step(lines: readonly string[], key: string): { status: number | null; said: string };
}

function openMachine(): Machine {
  const directory = mkdtempSync(join(tmpdir(), "data-copy-"));
  const data = join(directory, "data");
  // What systemctl shows is quoted for a shell.
  writeFileSync(join(directory, "systemctl"), `#!/bin/sh\necho "BACKUP_DIRECTORY='${data}'"\n`);
  chmodSync(join(directory, "systemctl"), 0o755);
  const run = (argv: readonly string[]) => {
    const env = {
      ...{ PATH: `${directory}:${process.env["PATH"]}`, BACKUP_DIRECTORY: data, SERVICE_RESULT: "exit-code" },
    };
    const [program = "", ...rest] = argv.map((one) =>
      one.replaceAll("/run/flotilla-restore", directory).replaceAll("/run/flotilla/ran", directory),
    );
    const { status, stdout, stderr } = spawnSync(program, rest, { env, encoding: "utf8" });
    return { status, said: stdout + stderr };
  };
  return {
    ...{ directory, data, run },
    write: (text) => {
      mkdirSync(data, { recursive: true });
      writeFileSync(join(data, "f"), text);
    },
    noted: () => {
      const file = `${data}.flotilla-stay`;
      return existsSync(file) ? readFileSync(file, "utf8").trim().split("\n").at(-1) : undefined;
    },
    step: (lines, key) => {
      const [, script = ""] = new RegExp(`^${key}=/bin/sh -ec '([^']*)'$`, "m").exec(lines.join("\n")) ?? [];
      assert.ok(script, key);
      return run([
        "/bin/sh",
        "-ec",
        script.replaceAll("$$", "$").replaceAll("%%", "%").replaceAll("\\\\", "\\"),
      ]);
    },
  };
}

test.before.each((context) => {
  context.machine = openMachine();
});
test.after.each(({ machine }) => rmSync(machine.directory, { recursive: true }));

const restore = (newest: number) => restoreSteps(by, "app.service", newest, "machine m1 (192.0.2.1)");
const mark = ({ run }: Machine, stay: number, newest?: number) =>
  run(markCommand({ by, stay, newest })).said.trim();

test("data are marked with the stay in which the service ran with them", ({ machine }) => {
  assert.is(mark(machine, 5), "", "there is nothing to mark");
  machine.write("1");
  assert.is(mark(machine, 5), "kept");
  assert.is(mark(machine, 9, 5), "kept");
  assert.is(machine.noted(), "9");
  mark(machine, 7, 5);
  assert.is(machine.noted(), "9", "a late one changes nothing");
});

test("data that are older than known are not marked, nor those that nobody has marked", ({ machine }) => {
  machine.write("old");
  assert.is(mark(machine, 9, 7), "stale");
  mark(machine, 5);
  assert.is(mark(machine, 9, 7), "stale");
  assert.is(machine.noted(), "5");
});

test("what nobody has seen running counts only if it has noted its start in that stay", ({ machine }) => {
  machine.write("1");
  const markIfRan = () =>
    machine.run(markCommand({ by, stay: 5, newest: undefined, ifRan: "app.service" })).said;
  assert.is(markIfRan(), "");
  writeFileSync(join(machine.directory, "app.service"), "4\n");
  assert.is(markIfRan(), "", "that was an earlier stay");
  assert.is(machine.noted(), undefined);
  writeFileSync(join(machine.directory, "app.service"), "6\n");
  assert.is(markIfRan(), "kept\n");
  assert.is(machine.noted(), "5");
});

test("a copy of an earlier stay is put aside, and is kept", ({ machine }) => {
  machine.write("old");
  mark(machine, 5);
  assert.is(machine.step(restore(7), "ExecStartPre").status, 0);
  assert.not.ok(existsSync(machine.data));
  assert.is(machine.noted(), undefined);
  const [aside = ""] = readdirSync(machine.directory).filter((name) => /^data\.before-\w+$/.test(name));
  assert.is(readFileSync(join(machine.directory, aside, "f"), "utf8"), "old");
});

test("the newest data stay where they are", ({ machine }) => {
  machine.write("new");
  mark(machine, 7);
  assert.is(machine.step(restore(7), "ExecStartPre").status, 0);
  assert.is(machine.step(restore(7), "ExecStartPost").status, 0);
  assert.is(readFileSync(join(machine.data, "f"), "utf8"), "new");
  assert.is(mark(machine, 9, 7), "kept");
});

test("what was restored counts as the newest", ({ machine }) => {
  machine.step(restore(7), "ExecStartPre");
  machine.write("from a snapshot");
  assert.is(machine.step(restore(7), "ExecStartPost").status, 0);
  assert.is(mark(machine, 9, 7), "restored");
  machine.step(restore(9), "ExecStartPre");
  assert.is(mark(machine, 11, 9), "kept", "that was another start");
});

test("a service does not begin empty where its data are known to be elsewhere", ({ machine }) => {
  mkdirSync(machine.data);
  assert.is(machine.step(restore(7), "ExecStartPre").status, 0);
  assert.is(machine.step(restore(7), "ExecStartPost").status, 1);
  machine.step(restore(7), "ExecStopPost");
  const problem = readFileSync(join(machine.directory, `${by}.problem`), "utf8");
  assert.match(
    problem,
    /^data-elsewhere\nthe newest data of app\.service are on machine m1 \(192\.0\.2\.1\)/,
  );
  // A person's word that they are lost.
  writeFileSync(`${machine.data}.flotilla-stay`, "7\n");
  assert.is(machine.step(restore(7), "ExecStartPre").status, 0);
  assert.not.ok(existsSync(join(machine.directory, `${by}.problem`)));
  assert.is(machine.step(restore(7), "ExecStartPost").status, 0);
});

test("the reason that a restore unit gives itself is kept", ({ machine }) => {
  const problem = join(machine.directory, `${by}.problem`);
  writeFileSync(problem, "backup-no-btrfs\nno btrfs\n");
  machine.step(restore(7), "ExecStopPost");
  assert.is(readFileSync(problem, "utf8"), "backup-no-btrfs\nno btrfs\n");
});

test("a name with a backslash means the same to systemd, and to whoever reads the problem", ({ machine }) => {
  const name = "a\\x2db-restore.service";
  const [line = ""] = restoreSteps(name, "a\\x2db.service", 7, "machine m1").slice(-1);
  machine.step([line], "ExecStopPost");
  assert.ok(existsSync(join(machine.directory, `${name}.problem`)));
});

test("old data are not saved", ({ machine }) => {
  const steps = (newest: number) => backupSteps(newest, "machine m1 (192.0.2.1)");
  machine.write("old");
  mark(machine, 5);
  assert.is(machine.step(steps(5), "ExecStartPre").status, 0);
  const { status, said } = machine.step(steps(7), "ExecStartPre");
  assert.is(status, 1);
  assert.match(said, /^backup-stale: .* on machine m1/);
});

test.run();
