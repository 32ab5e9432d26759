import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText, programWithInput } from "../../../src/features/datasets/scripts/program.ts";
import { directoriesScript } from "../../../src/features/datasets/scripts/storage.ts";
import { resticFunction, resticThroughLogin } from "../../../src/features/datasets/scripts/transport.ts";
import { missing, skipFileIf, testUnless } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";

// Locks, commits and checks of a repository, with this host's restic and without machines.

skipFileIf(process.getuid?.() === 0 ? missing("restic") : "not running as root");

const root = mkdtempSync(`${tmpdir()}/repository-`);
const repository = `${root}/repository`;

const env = {
  PATH: process.env["PATH"],
  RESTIC_PASSWORD: "of-the-test",
  RESTIC_REPOSITORY: repository,
  RESTIC_CACHE_DIR: `${root}/cache`,
  BACKUP_RESTIC: resticFunction([], ""),
  BACKUP_DIRECTORY: `${root}/data`,
  BACKUP_LOCK: `${root}/lock`,
  BACKUP_KIND: "redis",
  BACKUP_TAG: "app",
};

function attempt(script, ...args) {
  const options = { env, cwd: root, encoding: "utf8", input: env.RESTIC_PASSWORD };
  const { status, stdout, stderr } = spawnSync("sh", ["-ec", script, "sh", ...args], options);
  return { status, stdout: stdout.trim(), output: stdout + stderr };
}

function shell(...args) {
  const { status, stdout, output } = attempt(...args);
  assert.is(status, 0, output);
  return stdout;
}

const saver = programText("save");

function save(text) {
  shell('echo "$1" >data/file', text);
  shell(saver, "save");
}

const replica = (verb, ...args) => attempt(programText("replica"), `${verb}_replica`, repository, ...args);

const examine = () =>
  shell(`set -u; ${programWithInput("replica-check")}`, "examine", "restic", repository, "1");

const latest = () => shell("restic --no-cache --no-lock dump latest $BACKUP_DIRECTORY/file");

const tear = (folder) =>
  shell('cd repository; find "$1" -type f | grep -vxFf .committed | xargs truncate -s 0', folder);

const locks = () => readdirSync(`${repository}/locks`).filter((name) => name.length === 64);

const children = [];

/** Suspends a program once it has a lock. */
async function suspended(script, ...args) {
  const before = locks();
  const child = spawn("sh", ["-ec", script, "sh", ...args], { env, stdio: "ignore", detached: true });
  children.push(child);

  await waitUntil(60_000, "it has a lock", () => {
    for (const end = Date.now() + 20_000; Date.now() < end;) {
      if (locks().some((lock) => !before.includes(lock))) return process.kill(-child.pid, "SIGSTOP");
    }

    return false;
  });

  return child;
}

async function signal(child, name) {
  children.splice(children.indexOf(child), 1);
  process.kill(-child.pid, name);
  await once(child, "exit");
}

test.before(() => {
  shell("mkdir data; restic init");
  save("first");
  assert.is(replica("commit", "snapshot").status, 0);
  shell("mv repository pristine");
});

const reset = () => void shell("rm -rf repository cache lock*; cp -a pristine repository");
test.before.each(reset);

test.after(async () => {
  for (const child of [...children]) await signal(child, "SIGKILL");
  rmSync(root, { recursive: true });
});

test("backups leave the lock of a live prune alone, and remove that of a dead one", async () => {
  const prune = await suspended("exec restic prune");
  const held = locks();
  assert.match(attempt(saver, "save").output, "repository is already locked");

  shell(saver, "expire", "1440", "--keep-last=1");
  assert.equal(locks(), held);

  await signal(prune, "SIGKILL");
  save("second");
  assert.is(latest(), "second");
  assert.is(JSON.parse(shell("restic snapshots --json"))[1].hostname, hostname());
});

test("the lock that the unit has left on another machine is removed at once", async () => {
  const elsewhere = `BACKUP_LOCK=$BACKUP_LOCK-other exec unshare --uts sh -ec 'hostname other; exec sh -ec "$@"' sh "$@"`;
  await signal(await suspended(elsewhere, saver, "sh", "expire", "1440", "--keep-last=1"), "SIGKILL");
  assert.is(locks().length, 1);

  save("second");
  assert.equal([locks(), latest()], [[], "second"]);
});

test("so is a lock that a power cut of the store has torn", () => {
  shell(`head -c 150 /dev/zero >repository/locks/${"a".repeat(64)}`);
  save("second");
  assert.equal([locks(), latest()], [[], "second"]);
});

test("a damaged replica behind a link is set aside on its own disk", () => {
  shell("mv repository disk; ln -s disk repository");
  shell('bash -c "$1" bash damaged "$2"', directoriesScript(), repository);
  assert.is(examine(), "empty");
  assert.match(shell("ls repository/damaged-*"), "config");
});

testUnless(missing("/usr/lib/openssh/sftp-server"))(
  "a run ends when it loses the connection to its standby",
  () => {
    const server = "/usr/lib/openssh/sftp-server";

    const run = (definition, ssh) => {
      shell(
        'mkdir -p bin; printf "#!/bin/bash\\n%s\\n" "$1" >bin/ssh; chmod +x bin/ssh; echo 1 >lock.clean',
        ssh,
      );

      const settings = 'PATH=$PWD/bin:$PATH BACKUP_COPY=1 BACKUP_HOST=standby BACKUP_RESTIC="$1"';
      return attempt(`${settings} timeout -s KILL 60 sh -ec "$2" sh save`, definition, saver);
    };

    for (const definition of [resticFunction([], "key"), resticThroughLogin("key")]) {
      assert.is(run(definition, `exec ${server}`).status, 0);
      const { status, output } = run(definition, `dd bs=1 count=1000 status=none | ${server}`);
      assert.ok(status !== 0 && output.includes("backup-disconnected"), output);
    }
  },
);

testUnless(missing("/usr/lib/openssh/sftp-server"))("a paced upload reports its progress", () => {
  shell(`mkdir -p bin; ln -sf /usr/lib/openssh/sftp-server ssh; echo 1 >lock.clean
    printf '#!/bin/sh\necho "$*" >>${root}/reports\n' | tee bin/ssh >bin/systemd-notify
    echo 'exec ${root}/ssh' >>bin/ssh; chmod +x bin/*; head -c 8M /dev/urandom >data/large`);

  const settings = 'PATH=$PWD/bin:$PATH BACKUP_COPY=1 BACKUP_HOST=standby BACKUP_RESTIC="$1"';
  const run = `${settings} BACKUP_NOTIFY=socket BACKUP_RATE=1000000 setsid -w sh -ec "$2" sh save`;
  shell(`${run}; rm data/large`, resticThroughLogin("key"), saver);
  assert.match(shell("cat reports"), /ServerAliveCountMax=15 .*copied [2-7]\d{6} bytes EXTEND_TIMEOUT/s);
});

test("a torn cache does not fail the backups after a reboot", () => {
  save("second");
  shell("rm lock*; find cache -type f -exec truncate -s 0 {} +");
  save("third");
  assert.is(latest(), "third");
});

test("a torn transfer does not count, and leaves the last commit restorable", () => {
  for (const folder of ["data", "index", "snapshots"]) {
    save("second");
    tear(folder);

    if (folder === "data") assert.match(replica("commit", "snapshot").output, "backup-damaged");
    else assert.is(replica("recover").status, 0);

    assert.is(latest(), "first");
    assert.match(replica("commit", "snapshot").output, "has lost the snapshot");
  }

  save("second");
  assert.equal([examine(), latest()], ["intact", "second"]);
});

test("so does a torn prune", () => {
  save("second");
  for (const request of [["commit", "snapshot"], ["retain"]]) assert.is(replica(...request).status, 0);
  shell(saver, "expire", "1440", "--keep-last=1");
  tear("index");
  assert.equal([examine(), latest()], ["intact", "second"]);
});

test("the check finds each kind of damage", () => {
  for (const damage of [
    "find . -type f -exec truncate -s 0 {} +",
    "rm .committed; truncate -s 0 index/*",
    "printf XXXX | dd conv=notrunc of=$(ls data/*/* | head -n 1)",
    "printf XXXX | dd conv=notrunc of=config",
    "rm $(ls data/*/* | head -n 1)",
    "head -c 155 /dev/zero >config",
    "rm snapshots/*",
    "rm index/*",
    "rm keys/*",
  ]) {
    reset();
    shell(`cd repository; ${damage}`);
    assert.match(examine(), /^damaged: /, damage);
  }

  shell("rm -r repository");
  assert.is(examine(), "empty");
});

test("a rebuilt cluster keeps and restores its own snapshot, although the lost one's clock was ahead", () => {
  const inCluster = (cluster: string, script: string, ...args: string[]): string =>
    shell(
      `export RESTIC_REPOSITORY=$PWD/rebuilt RESTORE_REQUEST=$PWD/request BACKUP_CLUSTER=${cluster}\n${script}`,
      ...args,
    );

  inCluster(
    "",
    'restic init; restic backup --tag app,stay-90 --time "2099-01-01 00:00:00" $BACKUP_DIRECTORY',
  );

  for (const text of ["older", "newest"]) inCluster("b", `echo ${text} >data/file\n${saver}`, "save");
  inCluster("b", saver, "expire", "1440", "--keep-last=1");
  assert.is(readdirSync(`${root}/rebuilt/snapshots`).length, 2);

  inCluster("c", `rm -r data\n${programText("restore")}`, "restore");
  assert.is(shell("cat data/file"), "newest");

  // The repository cannot be read when the service starts with the files of a package.
  inCluster("d", `echo stray >data/file; RESTIC_PASSWORD=wrong\n${programText("restore")}`, "restore");
  assert.match(inCluster("d", '! sh -ec "$1" sh save 2>&1', saver), "backup-unrelated");

  inCluster("d", `echo latest >request\n${programText("restore")}`, "restore");
  inCluster("d", saver, "save");
});

test.run();
