import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { programText } from "../../../src/features/datasets/scripts/program.ts";
import { missing, skipFileIf } from "../../needs.ts";
import { waitUntil } from "../../tools/rig/process.ts";

// The scripts of the kind `files` on this host, with real restic, file systems and cgroups. Stand-ins replace systemd's programs.

skipFileIf(process.getuid() === 0 ? missing("restic", "mkfs.btrfs", "sqlite3", "python3") : "not root");

const hierarchy = execFileSync("findmnt", ["-nt", "cgroup2", "-o", "TARGET"], { encoding: "utf8" }).split(
  "\n",
)[0];

const writerProgram = fileURLToPath(new URL("../fixtures/busy-writer.py", import.meta.url));
let [root, data, tag, writers] = ["", "", "", []];

const env = () => ({
  ...{
    PATH: `${root}/bin:${process.env["PATH"]}`,
    RESTIC_REPOSITORY: `${root}/repository`,
    RESTIC_PASSWORD: "p",
  },
  ...{
    RESTIC_CACHE_DIR: `${root}/cache`,
    BACKUP_DIRECTORY: data,
    BACKUP_TAG: tag,
    BACKUP_LOCK: `${root}/lock`,
  },
  ...{ BACKUP_KIND: "files", SAVED_KIND: "files", SAVED_CHECK: "", SCRATCH: `${root}/scratch` },
});

const shell = (script) => execFileSync("sh", ["-ec", script], { env: env(), cwd: root, encoding: "utf8" });

const call = (program, ...args) => [
  "sh",
  ["-ec", programText(program), "sh", ...args],
  { env: env(), encoding: "utf8" },
];

function run(program, ...args) {
  const { status, stdout, stderr } = spawnSync(...call(program, ...args));
  return { status, said: stdout + stderr };
}

function save(...args) {
  const { status, said } = run("save", "save", ...args);
  assert.is(status, 0, said);
  return said;
}

function verify() {
  rmSync(`${root}/scratch`, { recursive: true, force: true });
  return run("store", "verify", "", "latest");
}

function restored() {
  shell(`rm -rf out; restic restore -q latest --tag ${tag} --target out`);
  return `${root}/out${data}`;
}

const tags = () => JSON.parse(shell("restic snapshots --json")).map((snapshot) => snapshot.tags.join());
const isFrozen = () => readFileSync(`${hierarchy}/${tag}/service/cgroup.freeze`, "utf8") === "1\n";

async function startWriter(mode, group = "service") {
  const enter = `echo $$ >${hierarchy}/${tag}/${group}/cgroup.procs; exec python3 "$@"`;
  writers.push(
    spawn("sh", ["-ec", enter, "sh", writerProgram, mode, data], { stdio: ["ignore", "pipe", "inherit"] }),
  );
  await once(writers.at(-1).stdout, "data");
}

function useDisk(type, size) {
  shell(`truncate -s ${size} disk.img; mkfs.${type} -q disk.img; mkdir disk; mount -o loop disk.img disk`);
  data = `${root}/disk/data`;
  shell(type === "btrfs" ? `btrfs -q subvolume create ${data}` : `mkdir ${data}`);
}

function expectCountersAgree() {
  const out = restored();
  const [a, z] = ["a", "z"].map((name) => Number(readFileSync(`${out}/${name}`, "utf8")));
  assert.ok(a > 0 && (z === a || z === a + 1), `a=${a} z=${z}`);
  return a;
}

test.before.each(() => {
  root = mkdtempSync("/var/tmp/consistency-");
  [data, tag, writers] = [`${root}/my data`, basename(root), []];
  chmodSync(root, 0o755);

  for (const path of [`${root}/bin`, data, `${hierarchy}/${tag}/service`, `${hierarchy}/${tag}/other`]) {
    mkdirSync(path, { recursive: true });
  }

  const standIn = (name, text) =>
    writeFileSync(`${root}/bin/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });

  standIn("systemctl", `echo /${tag}/service`);
  standIn(
    "systemd-run",
    'until [ "$1" = sh ]; do case $1 in --setenv=*) export "$(echo "$1" | cut -d= -f2-)";; esac; shift; done; setsid -f "$@" >/dev/null 2>&1',
  );

  shell("restic init -q");
});

test.after.each(async () => {
  for (const writer of writers) if (writer.kill("SIGKILL")) await once(writer, "exit");
  await waitUntil(10_000, "their children have ended", () =>
    readFileSync(`${hierarchy}/${tag}/cgroup.events`, "utf8").includes("populated 0"),
  );

  for (const group of ["/service", "/other", ""]) rmdirSync(`${hierarchy}/${tag}${group}`);
  if (existsSync(`${root}/disk`)) shell("umount disk");
  for (const path of [root, `/run/${tag}-pause`]) rmSync(path, { recursive: true, force: true });
});

test("a directory that does not change is neither copied nor paused, and only its bytes are verified", () => {
  writeFileSync(`${data}/note`, "see below:\0SQLite format 3\0");
  assert.not.match(save(), "paused");
  assert.equal(tags(), [tag]);
  assert.not.ok(existsSync(`${data}.flotilla-snapshot`));
  assert.match(verify().said, /^checked: bytes only\nsnapshot latest is good$/m);
});

for (const mode of ["wal", "delete"]) {
  test(`a busy SQLite database with journal_mode=${mode} is saved intact, and verified`, async () => {
    await startWriter(mode);
    for (const _ of [1, 2]) {
      assert.match(save(), /paused \S+ for \d+ ms/);
      assert.is(shell(`sqlite3 '${restored()}/app.data' 'PRAGMA integrity_check'`), "ok\n");
    }

    assert.equal(tags(), [tag, tag]);
    const { status, said } = verify();
    assert.is(status, 0, said);
    assert.match(said, `checked: the SQLite database ${data}/app.data\n`);
  });
}

test("a corrupt SQLite database fails verification; one that needs an extension is named", () => {
  shell(
    `sqlite3 '${data}/db' "CREATE TABLE t (k); CREATE INDEX i ON t (k); INSERT INTO t VALUES ('needle')"`,
  );

  const good = readFileSync(`${data}/db`, "latin1");
  writeFileSync(`${data}/db`, good.replace("needle", "noodle"), "latin1");
  save();
  assert.match(verify().said, `backup-refuted: the SQLite database ${data}/db is corrupt`);

  writeFileSync(`${data}/db`, good, "latin1");
  shell(
    `sqlite3 '${data}/db' "PRAGMA writable_schema=on; UPDATE sqlite_master SET sql = 'CREATE TABLE t (k COLLATE own)' WHERE name = 't'"`,
  );

  save();
  assert.match(
    verify().said,
    /checked: only the bytes of .*\/db, which needs an extension.*\nsnapshot latest is good/,
  );
});

for (const [mode, group] of [
  ["counters", "service"],
  ["mapped", "service"],
  ["counters", "other"],
  ["mapped", "other"],
]) {
  test(`files that must agree do: ${mode}, written by the cgroup ${group}`, async () => {
    await startWriter(mode, group);
    for (const _ of [1, 2]) {
      save();
      expectCountersAgree();
    }
  });
}

test("a file that is being renamed is saved exactly once", async () => {
  await startWriter("queue");
  for (const _ of [1, 2]) {
    save();
    const out = restored();
    assert.is(readdirSync(`${out}/a`).length + readdirSync(`${out}/z`).length, 1);
  }
});

test("verification notices a database without its header, and a link to data that are not saved", () => {
  shell(
    `mkdir big; cd '${data}'; ln -s ${root}/big attachments; head -c 4096 /dev/urandom >db; touch db-wal`,
  );

  save();
  const { said } = verify();
  assert.match(said, `warning: ${data}/attachments is a link to ${root}/big, which is not saved`);
  assert.match(said, /checked: only the bytes of .*\/db, which is encrypted.*\nsnapshot latest is good/);

  writeFileSync(`${data}/db`, Buffer.alloc(4096));
  save();
  assert.match(verify().said, /backup-refuted: .* its header is missing/);
});

test("a container is paused although it has another cgroup and keeps no file open", async () => {
  const script = `echo $$ >${hierarchy}/${tag}/other/cgroup.procs; mkdir container; mount -t tmpfs none container; cd container
mkdir usr data; mount --rbind /usr usr; mount --bind "$0" data; ln -s usr/bin usr/lib usr/lib64 .; mkdir old; pivot_root . old
while echo >>/data/log; do sleep 0.01; done`;
  writers.push(spawn("unshare", ["--mount", "sh", "-ec", script, data], { cwd: root }));
  await waitUntil(10_000, "it writes", () => existsSync(`${data}/log`));
  assert.is(save().match(/^paused /gm).length, 1);
});

test("the last backup of a move refuses a dataset that lacks a directory", () => {
  shell(`mkdir -p dataset${root}/a dataset${root}/b a b; touch dataset${root}/a/f b/f`);
  const variables = `BACKUP_STOPPED=yes BACKUP_DIRECTORY=${root}/dataset BACKUP_MOUNTS=${root}/a:${root}/b`;
  const [program, args, options] = call("save", "save");
  const { stderr } = spawnSync("env", [...variables.split(" "), program, ...args], options);
  assert.match(stderr, `backup-unmounted: ${root}/b is not mounted`);
  assert.equal(tags(), []);
});

test("a writer that cannot be paused fails the run, and leaves no recovery point", async () => {
  writers.push(spawn("sh", ["-c", 'while :; do echo >>"$0/log"; done', data]));
  await waitUntil(10_000, "it writes", () => existsSync(`${data}/log`));
  assert.match(run("save", "save").said, "backup-changing");
  assert.not.ok(tags().includes(tag));
  assert.not.ok(isFrozen());
});

test("the mirror follows every kind of change", () => {
  const describe = (path) =>
    shell(
      `cd '${path}'; find . -name skip -prune -o -printf '%p %y %m %U %T@ %l\\n' -type f -exec cksum {} + | sort`,
    );

  mkdirSync(`${data}.flotilla-snapshot/data`, { recursive: true });
  for (const change of [
    "mkdir -p d/e empty v1 v2 skip; echo 1 >d/e/f; echo 1 >v1/f; echo 2 >v2/f; touch -d 2001-01-01 v?/f skip/f; ln -s /etc l; ln d/e/f h",
    "mv v1 v0; mv v2 v1; mv v0 v2; chmod 711 empty; chown 7 d; echo 3 >v1/g",
    "rm l; mkdir l; echo 4 >l/passwd; rm -r d; ln -s /etc d; echo 5 >v1/f; touch -d 2001-01-01 v1/f",
  ]) {
    shell(`cd '${data}'; ${change}`);
    save("--exclude=skip");
    assert.is(describe(restored()), describe(data), change);
  }

  assert.not.ok(existsSync(`${data}.flotilla-snapshot/data/skip`));
});

for (const mode of ["counters", "mapped"]) {
  test(`without room for a mirror, the service is paused while restic reads: ${mode}`, async () => {
    useDisk("ext4", "20M");
    await startWriter(mode);
    assert.match(save(), "no room for a mirror");

    const first = expectCountersAgree();
    save();
    assert.ok(expectCountersAgree() > first);
    assert.equal(tags(), [tag, tag]);
    assert.not.ok(existsSync(`${data}.flotilla-snapshot`));
  });
}

test("a subvolume is read from a snapshot, which has unsynced writes in their order", async () => {
  useDisk("btrfs", "300M");
  await startWriter("counters", "other");

  for (const _ of [1, 2, 3]) {
    save();
    expectCountersAgree();
  }

  assert.equal(readdirSync(`${root}/disk`), ["data"]);
});

test("the service continues if the backup is killed during the pause", async () => {
  await startWriter("counters");
  writeFileSync(
    `${root}/bin/tar`,
    `#!/bin/sh\n! grep -q 1 ${hierarchy}/${tag}/service/cgroup.freeze || sleep 30\n`,
    { mode: 0o755 },
  );

  const [program, args, options] = call("save", "save");
  const backup = spawn(program, args, { ...options, detached: true, stdio: "ignore" });
  try {
    await waitUntil(60_000, "the pause", isFrozen);
  } finally {
    process.kill(-backup.pid, "SIGKILL");
  }

  await waitUntil(10_000, "the end of the pause", () => !isFrozen());
  assert.not.ok(tags().includes(tag));
});

test("a service that owns the parent directory cannot redirect root", async () => {
  shell(`mkdir -p home/data secret; echo 1 >secret/f; ln -s ../secret home/link; chown -hR 65534 home`);
  data = `${root}/home/link/f`;
  assert.match(run("save", "save").said, "backup-link");

  data = `${root}/home/data`;
  shell("ln -s ../secret home/data.flotilla-snapshot");
  await startWriter("counters");
  save();
  expectCountersAgree();
  assert.equal(readdirSync(`${root}/secret`), ["f"]);
});

test.run();
