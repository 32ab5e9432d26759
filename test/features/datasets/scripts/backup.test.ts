import "../../../features.ts";
import { spawnSync } from "node:child_process";
import { chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { backupCommand } from "../../../../src/features/datasets/scripts/backup-commands.ts";
import { explainBackup } from "../../../../src/features/datasets/scripts/backup-errors.ts";

const codeOf = (said: string) => explainBackup(said, "m1").code;

test("what restic says has a stable code", () => {
  // As restic 0.14 and 0.17 said it, in this order where they differ.
  const said = {
    "backup-password": "Fatal: wrong password or no key found",
    "backup-repository-unnamed": "Fatal: Please specify repository location (-r or --repository-file)",
    "backup-unreachable":
      "Fatal: unable to open config file: stat /nowhere/config: no such file or directory\nIs there a repository at the following location?\n/nowhere",
    "backup-no-snapshot": 'invalid id "abcd": no matching ID found for prefix "abcd"',
    "backup-store-full": "Fatal: unable to save snapshot: write /b/data/tmp: no space left on device",
    "backup-damaged": "ignoring error for /d/big: ciphertext verification failed\nFatal: There were 1 errors",
    "backup-store-failing":
      "Save(<data/b444fad8d2>) returned error, retrying after 4.5s: server response unexpected: 500 Internal Server Error (500)",
    "backup-store-denied":
      "subprocess ssh: Host key verification failed.\nFatal: unable to open repository at sftp:nas:/r",
    "backup-repository-taken": "backup-repository-taken: another service has snapshots in this repository",
    "restic-missing": "restic-missing: there is no restic on this machine",
    "backup-exists": "Fatal: create repository at /b failed: config file already exists",
    "backup-timeout": "app-backup.service: Failed with result 'timeout'.",
    "backup-not-allowed": "app-backup.service: Starting requested but asserts failed.",
    "sqlite-missing": "sqlite-missing: neither is installed\nbackup-refuted: the check exited with status 1",
    "backup-changing": "backup-changing: /srv/app keeps changing",
    "backup-no-pause": "backup-no-pause: freezing app.service timed out",
    "backup-link": "backup-link: /srv/app is a symbolic link",
    "backup-failed": "something else",
  };

  for (const [code, text] of Object.entries(said)) assert.is(codeOf(text), code);
  assert.is(codeOf("Fatal: dial tcp 192.0.2.1:443: connect: connection refused"), "backup-unreachable");
  assert.is(
    codeOf("Save(<data/b4>) returned error, retrying after 4s: dial tcp: connection refused"),
    "backup-unreachable",
  );
  assert.is(codeOf("backup-silent: the store does not answer"), "backup-unreachable");
  assert.is(codeOf("backup-timeout: more than 3 s"), "backup-timeout");
  assert.is(
    codeOf("latest snapshot for criteria not found: no snapshot found Paths:[]"),
    "backup-no-snapshot",
  );
});

test("its last lines are kept as the cause, and not more", () => {
  const { cause } = explainBackup(`${"x\n".repeat(100)}last\n\n`, "m1");
  assert.is((cause as Error).message, "x; x; x; x; last");
});

test("what is given to the machine is an argument, never a part of a script", () => {
  const command = backupCommand("app-backup.service", { do: "verify", snapshot: "1234abcd" }, 60);
  assert.equal(command.slice(0, 2), ["sh", "-ec"]);
  assert.equal([command[5], command[6], command.at(-1)], ["app-backup.service", "60", "1234abcd"]);

  const run = backupCommand("b.service", { do: "run" }, 60);
  assert.equal(run.slice(3), ["backup", "run", "b.service", "60"]);

  const ask = backupCommand("b.service", { do: "ask", restore: "r.service", snapshot: "1234" }, 60);
  assert.equal(ask.slice(3), ["backup", "ask", "/run/flotilla-restore/r.service", "1234"]);
});

/** Runs the script of `backup run` on a machine whose systemctl says this, and gives what it was told to start. */
function runOn(systemctl: string) {
  const directory = mkdtempSync(join(tmpdir(), "backup-run-"));
  try {
    const script = `#!/bin/sh\ncd ${directory}\n[ "$1" != start ] || echo x >>started\n${systemctl}\n`;
    for (const [name, text] of [["systemctl", script] as const, ["journalctl", "#!/bin/sh\n"] as const]) {
      writeFileSync(join(directory, name), text);
      chmodSync(join(directory, name), 0o755);
    }

    const [shell = "", ...args] = backupCommand("b.service", { do: "run" }, 60);
    const env = { PATH: `${directory}:${process.env["PATH"]}` };
    const { status, stdout } = spawnSync(shell, args, { env, encoding: "utf8" });
    return { status, said: stdout, starts: readFileSync(join(directory, "started"), "utf8").length / 2 };
  } finally {
    rmSync(directory, { recursive: true });
  }
}

test("a run that began before it was asked for is waited for, and another one made", () => {
  assert.equal(runOn(""), { status: 0, said: "", starts: 1 });
  const busy = '[ "$3" != ActiveState ] || [ -e started ] || echo activating';
  assert.equal(runOn(busy), { status: 0, said: "", starts: 2 });
});

test("a run that was skipped has saved nothing, though systemd calls it a success", () => {
  const { status, said } = runOn('[ "$3" != Result ] || echo exec-condition');
  assert.is(status, 1);
  assert.is(codeOf(said), "backup-not-running");
});

/** A machine in a directory: what systemd-run is given runs at once there, and restic has one snapshot, of the file `f`. */
function verifyingMachine(size = 10) {
  const directory = mkdtempSync(join(tmpdir(), "backup-verify-"));

  const write = (name: string, lines: string) => {
    writeFileSync(join(directory, name), `#!/bin/sh\n${lines}\n`);
    chmodSync(join(directory, name), 0o755);
  };

  write("systemctl", `case $3 in LoadState) echo loaded;; Environment) cat ${directory}/$5;; esac`);
  write(
    "systemd-run",
    `while [ "$1" != /bin/sh ]; do case $1 in --setenv=*) export "\${1#*=}";; ExecStopPost=*) post=\${1#*=};; esac; shift; done
export SCRATCH=${directory}/scratch; "$@"; status=$?; rm -rf "$SCRATCH"
[ $status = 143 ] || exit $status
SERVICE_RESULT=success EXIT_CODE=killed sh -c "$post"`,
  );

  write(
    "restic",
    `[ "$2" != --help ] || exit
echo "$1" >>${directory}/asked
[ "$RESTIC_PASSWORD" != old ] || { echo Fatal: wrong password or no key found; exit 1; }
case $1 in stats) echo '{"total_size":${size},"total_file_count":1}';;
restore) for a; do t=\${a#--target=}; done; mkdir -p "$t/data"; ln -s data "$t/link"; echo 1 >"$t/data/f";; esac`,
  );

  const verify = (check: string, attempt?: string, restoring = "") => {
    const settings = `BACKUP_LOCK=${directory}/lock BACKUP_DIRECTORY=/data 'BACKUP_VERIFY=${check}'`;
    writeFileSync(join(directory, "b.service"), settings);

    writeFileSync(
      join(directory, "r.service"),
      restoring ? `BACKUP_LOCK=${directory}/lock BACKUP_DIRECTORY=/data BACKUP_RESTIC=: ${restoring}` : "",
    );

    const deed = {
      do: "verify",
      snapshot: "1234abcd",
      restore: "r.service",
      ...(attempt ? { attempt } : {}),
    } as const;

    const [shell = "", ...args] = backupCommand("b.service", deed, 60);
    const own = args.map((arg) => arg.replaceAll("/run/flotilla-verify", `${directory}/turn`));
    const env = { PATH: `${directory}:${process.env["PATH"]}` };
    writeFileSync(join(directory, "asked"), "");

    const { status, stdout, stderr } = spawnSync(shell, own, { env, encoding: "utf8" });
    const asked = readFileSync(join(directory, "asked"), "utf8").trim().split("\n").join(" ");
    return { status, said: `${stdout}${stderr}`, asked };
  };

  return { verify, remove: () => rmSync(directory, { recursive: true }) };
}

test("a snapshot is restored and checked; the same attempt is not made again once it has ended well", () => {
  const { verify, remove } = verifyingMachine();
  try {
    const refuted = verify("grep 2 f", "a");
    assert.equal([refuted.status, codeOf(refuted.said)], [1, "backup-refuted"]);

    const good = verify("grep 1 f", "a");
    assert.equal([good.status, good.asked], [0, "check stats restore"]);
    assert.match(good.said, /^1\nchecked: the verify hook\nsnapshot 1234abcd is good$/m);
    assert.equal(verify("grep 1 f", "a"), {
      status: 0,
      said: "checked: the verify hook\nsnapshot 1234abcd is good\n",
      asked: "",
    });
    assert.is(verify("grep 1 f", "b").asked, "check stats restore");
    assert.is(verify("grep 1 f").asked, "check stats restore");
  } finally {
    remove();
  }
});

test("nothing is restored where it would fill the disk, and who stops it finds no fault", () => {
  const small = verifyingMachine(2 ** 60);
  const { status, said, asked } = small.verify("true");
  small.remove();
  assert.equal([status, codeOf(said), asked], [1, "backup-no-room", "check stats"]);

  const { verify, remove } = verifyingMachine();
  const stopped = verify("kill -TERM $PPID; exit 1");
  remove();
  assert.is(codeOf(stopped.said), "backup-interrupted");
  assert.is(codeOf(`${stopped.said}backup-timeout: more than 3 s`), "backup-timeout");
});

test("a verification uses the secret and the directory of the restore unit, and its hook if allowed", () => {
  const { verify, remove } = verifyingMachine();
  const restoring = (settings) => verify("", undefined, settings);
  try {
    const { said } = restoring("RESTIC_PASSWORD=old");
    assert.is(codeOf(said), "backup-password");
    assert.match(said, "secret file of r.service");
    assert.is(codeOf(restoring("BACKUP_DIRECTORY=/other").said), "backup-refuted");
    assert.is(codeOf(restoring("RESTORE_AFTER=false RESTORE_VERIFY=yes").said), "backup-refuted");
    assert.match(restoring("BACKUP_DIRECTORY=/link").said, "only a symbolic link");
    assert.match(
      restoring("RESTORE_AFTER=false").said,
      /skipping the restore unit's after command.*is good/s,
    );
  } finally {
    remove();
  }
});

test.run();
