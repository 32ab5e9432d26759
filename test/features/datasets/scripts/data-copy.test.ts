import { spawnSync } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { scriptCommand } from "../../../../src/core/machine/script.ts";
import { backupSteps, markCall, restoreSteps } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { directoriesScript, parseDirectories } from "../../../../src/features/datasets/scripts/storage.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";

// The scripts run for real, in a directory that stands for a machine.

const test = suite<{ machine: Machine }>("data-copy");
const by = "app-restore.service";

interface Machine {
  readonly directory: string;
  readonly data: string;
  write(text: string): void;
  /** The last placement that is noted beside the data. */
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

  const journal = "Fatal: wrong password for rest:https://user:secret@store/\na row that a hook printed";
  writeFileSync(join(directory, "journalctl"), `#!/bin/sh\necho "${journal}"\n`, { mode: 0o755 });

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
        script
          .replaceAll("$$", "$")
          .replaceAll("%%", "%")
          .replace(/\\(.)/g, (_, letter) => (letter === "n" ? "\n" : letter)),
      ]);
    },
  };
}

test.before.each((context) => {
  context.machine = openMachine();
});

test.after.each(({ machine }) => rmSync(machine.directory, { recursive: true }));

const restore = (newest: number) => restoreSteps(by, "app.service", newest, "machine m1 (192.0.2.1)");

const mark = ({ run }: Machine, placementNumber: number, newest?: number) =>
  run(scriptCommand(markCall({ by, placementNumber, newest }))).said.trim();

test("data are marked with the placement in which the service ran with them", ({ machine }) => {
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

test("a run that no leader saw marks the data only if the service recorded its start in that placement", ({
  machine,
}) => {
  machine.write("1");

  const markIfRan = () =>
    machine.run(scriptCommand(markCall({ by, placementNumber: 5, newest: undefined, ifRan: "app.service" })))
      .said;

  assert.is(markIfRan(), "");
  writeFileSync(join(machine.directory, "app.service"), "4\n");
  assert.is(markIfRan(), "", "that was an earlier placement");
  assert.is(machine.noted(), undefined);

  writeFileSync(join(machine.directory, "app.service"), "6\n");
  assert.is(markIfRan(), "kept\n");
  assert.is(machine.noted(), "5");
});

test("a copy of an earlier placement is put aside, and is kept", ({ machine }) => {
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
  assert.match(problem, /^data-elsewhere\nthe latest data of app\.service is on machine m1 \(192\.0\.2\.1\)/);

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

test("a restore still counts as such after the service has failed to start once", ({ machine }) => {
  machine.step(restore(7), "ExecStartPre");
  machine.write("from a snapshot");
  for (const key of ["ExecStartPost", "ExecStartPre", "ExecStartPost"]) machine.step(restore(7), key);
  assert.is(mark(machine, 9, 7), "restored");
});

test("a wiped directory does not start empty, unless an operator confirms it", ({ machine }) => {
  machine.write("new");
  mark(machine, 7);
  rmSync(machine.data, { recursive: true });
  assert.is(machine.step(restore(7), "ExecStartPost").status, 1);

  appendFileSync(`${machine.data}.flotilla-stay`, "7\n");
  assert.is(machine.step(restore(7), "ExecStartPost").status, 0);
});

test("a failed restore beside the newest data reports its own reason, without credentials", ({ machine }) => {
  machine.write("new");
  mark(machine, 7);
  machine.step(restore(7), "ExecStartPre");
  machine.step(restore(7), "ExecStopPost");

  assert.is(
    readFileSync(join(machine.directory, `${by}.problem`), "utf8"),
    "restore-failed\nno snapshot could be restored: Fatal: wrong password for rest:https://store/\n",
  );
  assert.equal(contents(machine), ["new"]);
});

const directories = ({ run, data }: Machine, verb: string, ...args: string[]) =>
  run(["bash", "--norc", "-c", directoriesScript(), "directories", verb, data, ...args]);

const listed = (machine: Machine) => parseDirectories(directories(machine, "list").said);
const contents = (machine: Machine) => listed(machine).map(({ path }) => readFileSync(`${path}/f`, "utf8"));

test("retries of a failing restore keep the diverged directory and the last attempt", ({ machine }) => {
  machine.write("diverged");
  mark(machine, 5);

  for (const attempt of ["first", "second", "third"]) {
    machine.step(restore(7), "ExecStartPre");

    // Some file systems report a birth time of 0.
    utimesSync(join(machine.directory, `${by}.began`), 0, 0);
    machine.write(attempt);
    mkdirSync(`${machine.data}.restoring`);
    machine.step(restore(7), "ExecStopPost");
  }

  assert.equal(contents(machine), ["diverged", "third"]);
  machine.write("restored");
  machine.step(restore(7), "ExecStartPost");
  assert.equal(contents(machine), ["restored", "diverged"]);
});

test("a directory that is older than a failed restore is not taken for its output", ({ machine }) => {
  machine.step(restore(7), "ExecStartPre");
  machine.write("renamed by an operator");

  const later = new Date(Date.now() + 60_000);
  utimesSync(join(machine.directory, `${by}.began`), later, later);
  machine.step(restore(7), "ExecStopPost");
  assert.ok(existsSync(machine.data));
});

test("the cleanup deletes only the directory of the superseded placement", ({ machine }) => {
  machine.write("aside");
  mark(machine, 5);
  machine.step(restore(7), "ExecStartPre");
  machine.write("in place");
  mark(machine, 9);

  assert.equal(
    listed(machine).map(({ kind, placementNumber }) => `${kind} ${placementNumber}`),
    ["data 9", "set-aside 5"],
  );

  for (const [placementNumber, left] of [
    ["7", ["in place", "aside"]],
    ["9", ["aside"]],
    ["5", []],
  ] as const) {
    assert.equal(directories(machine, "superseded", placementNumber), { status: 0, said: "" });
    assert.equal(contents(machine), left);
  }

  assert.equal(
    readdirSync(machine.directory).filter((name) => name.startsWith("data")),
    [],
  );
});

test("a link, and a directory that was used after it was listed, are not deleted", ({ machine }) => {
  machine.write("new");
  mark(machine, 9);
  assert.match(directories(machine, "delete", machine.data, "5").said, "has been used since");

  symlinkSync(machine.data, `${machine.data}.before-1`);
  assert.match(directories(machine, "delete", `${machine.data}.before-1`, "9").said, "is a link");
  assert.equal(contents(machine), ["new", "new"]);
});

test("the empty directory of a failed import does not hide the original data", ({ machine }) => {
  const { directory, data } = machine;
  machine.write("newest");
  mark(machine, 5);

  const former = join(directory, "volume");
  mkdirSync(`${former}${data}`, { recursive: true });
  writeFileSync(`${former}.flotilla-stay`, "5\n");

  const { status, said } = machine.run([
    "env",
    ...[
      `BACKUP_DIRECTORY=${data}.dataset`,
      `BACKUP_MOUNTS=${data}`,
      `BACKUP_FORMER=${former}`,
      "FLOTILLA_NEWEST=5",
    ],
    ...["sh", "-ec"],
    [
      ...["common", "progress", "marker", "layout", "mount"].map((name) =>
        shellScript(`features/datasets/scripts/${name}.sh`),
      ),
      // Flushing the host's file system can take minutes.
      "sync() { :; }; import_paths",
    ].join("\n"),
  ]);
  assert.is(status, 0, said);
  assert.is(readFileSync(`${data}.dataset${data}/f`, "utf8"), "newest");
  assert.is(statSync(`${data}.dataset`).mode & 0o777, 0o700, "other users cannot enter the new dataset");
});

test("a dataset on a synchronous volume lists what it left in the pool and on its standby", ({ machine }) => {
  const { directory, run } = machine;
  const inPool = [".before-1", ".copies"].map(
    (suffix) => `${directory}/lib/flotilla-pool/db.service${suffix}`,
  );

  const left = [`${directory}/backups/db.replica`, ...inPool];
  for (const path of [...left, `${directory}/backups/db`]) mkdirSync(path, { recursive: true });

  const script = directoriesScript();
  const { said } = run([
    "bash",
    "--norc",
    "-c",
    script,
    "directories",
    "list",
    `${directory}/lib/flotilla-sync/db.service/data`,
  ]);
  assert.equal(
    parseDirectories(said).map(({ kind, path }) => [kind, path]),
    left.map((path) => ["set-aside", path]),
  );
});

test.run();
