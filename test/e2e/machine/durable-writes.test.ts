import "../../features.ts";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createFiles } from "../../../src/bootstrap/init/files.ts";
import * as steps from "../../../src/bootstrap/operations.ts";
import { openStateDirectory } from "../../../src/bootstrap/state-dir.ts";
import { readContexts, writeContexts } from "../../../src/cli/connection/contexts.ts";
import { sudoFiles } from "../../../src/core/machine/files/files.ts";
import { dropKeysScript } from "../../../src/core/machine/ssh/keys.ts";
import { publicKeyOf, readSshIdentity } from "../../../src/daemon/keys.ts";
import { programScripts } from "../../../src/features/datasets/scripts/program.ts";
import { renderArgument } from "../../../src/template/settings.ts";
import { shellScript } from "../../../src/util/shell-script.ts";
import { localConnection } from "../../bootstrap/local-connection.ts";
import { localStore } from "../../features/artifacts/local-store.ts";
import { openScratchDisk } from "../fixtures/scratch-disk.ts";

// Each writer runs on a disk that loses its power as soon as the writer returns.

const { root, cutPower } = openScratchDisk();
const prepare = (script: string) => execFileSync("sh", ["-ec", `${script}; sync -f .`], { cwd: root });
const read = (path: string): string => readFileSync(`${root}/${path}`, "utf8");

prepare(
  "mkdir -p usr local/bin etc/flotilla opt/flotilla/1 opt/flotilla/2 root dev; ln -s usr/bin usr/lib usr/lib64 .",
);

prepare("mknod dev/null c 1 3; echo root:x:0:0::/root:/bin/sh >etc/passwd; cp -a /etc/alternatives etc");

// The disk is the root directory of the scripts, with the host's programs.
const enter = 'mount -o bind,ro /usr "$0/usr"; mount --bind "$0/local" "$0/usr/local"; exec chroot "$0" "$@"';

const connection = localConnection("root", [
  "unshare",
  "--mount",
  "sh",
  "-ec",
  enter,
  root,
  "env",
  "HOME=/root",
]);

test("the state directory keeps its keys, and its lock can be taken again", () => {
  const open = () => openStateDirectory(`${root}/state`, "harbour", false);
  const state = open();
  state.setFounding("done");
  state.write("ca.key", "key");
  cutPower();

  assert.equal(
    [read("state/ca.key"), read("state/.gitignore"), open().cluster],
    ["key", "*\n", state.cluster],
  );

  prepare(": >state/lock; touch -d '-1 minute' state/lock");
  assert.is(open().founding(), "done");
});

test("the client keeps its contexts", () => {
  process.env["XDG_CONFIG_HOME"] = `${root}/config`;
  const contexts = { ...readContexts(), current: "harbour" };
  writeContexts(contexts);
  cutPower();
  assert.is(readContexts().current, "harbour");
});

test("init keeps the files that it creates", () => {
  createFiles(root, [{ path: "project/restic.env", text: "password", isSecret: true }]);
  cutPower();
  assert.is(read("project/restic.env"), "password");
});

test("flotillad replaces an empty key, and keeps the new one", () => {
  prepare(": >ssh_key");
  const key = () => publicKeyOf(readSshIdentity({ data_dir: root, name: "m1" }));
  const made = key();
  cutPower();
  assert.ok(made);
  assert.is(key(), made);
});

test("each step of a key rotation lasts", async () => {
  const keyIn = (name: string): string =>
    execFileSync("ssh-keygen", ["-yf", `${root}/etc/flotilla/${name}`], { encoding: "utf8" });

  const former = await steps.makeSshKey(connection, "m1", false);
  const next = await steps.makeSshKey(connection, "m1", true);
  cutPower();
  await steps.takeSshKey(connection);
  cutPower();
  assert.match(keyIn("ssh_key.before"), former);
  assert.match(keyIn("ssh_key"), next);
  assert.is(await steps.dropFormerSshKey(connection), next);

  cutPower();
  assert.not(existsSync(`${root}/etc/flotilla/ssh_key.before`));
});

const replicationScript = shellScript("features/datasets/scripts/authorize-replication.sh");

const keyChanges = {
  authorized: [
    () => steps.authorizeKeys(connection, [{ key: "ssh-ed25519 NEW", comment: "flotilla h m2" }]),
    /OLD.*NEW/s,
  ],
  "authorized for replication": [() => steps.runShell(connection, replicationScript, ["NEW"]), /OLD.*NEW/s],
  revoked: [() => steps.runShell(connection, dropKeysScript, ["root", "OLD"]), /^own\n$/],
  uninstalled: [
    () => steps.runShell(connection, shellScript("bootstrap/scripts/remove-keys.sh"), ["h"]),
    /^own\n$/,
  ],
} as const;

for (const [name, [change, expected]] of Object.entries(keyChanges)) {
  test(`a key stays ${name}`, async () => {
    prepare("mkdir -p root/.ssh; printf 'own\\nssh-ed25519 OLD flotilla h m1\\n' >root/.ssh/authorized_keys");
    await change();
    cutPower();
    assert.match(read("root/.ssh/authorized_keys"), expected);
  });
}

test("a written file lasts", async () => {
  await sudoFiles(connection).write([{ path: "/etc/new/file", text: "text" }]);
  cutPower();
  assert.is(read("etc/new/file"), "text");
});

test("a release lasts, and replaces earlier ones, but none of the user's files", async () => {
  const [former, name] = ["0.1.0-0123456789ab", "0.2.0-0123456789ab"];
  prepare(`cd opt/flotilla; mkdir ${former} ${former}.new harbour.flotilla; touch cluster.toml`);

  const cut = await steps
    .unpack(connection, { name, pack: async () => Buffer.alloc(10_240, "x") })
    .catch((error) => error);
  assert.match(cut.message, /^cannot unpack the release in \/opt\/flotilla: tar: .*$/);
  assert.not(existsSync(`${root}/opt/flotilla/${name}.new`));

  await steps.unpack(connection, { name, pack: async () => execFileSync("tar", ["-c", "LICENSE"]) });
  assert.equal(readdirSync(`${root}/opt/flotilla`).sort(), [
    name,
    "1",
    "2",
    "cluster.toml",
    "harbour.flotilla",
  ]);

  cutPower();
  assert.is(read(`opt/flotilla/${name}/LICENSE`), readFileSync("LICENSE", "utf8"));
});

test("an upgrade lasts, and so does its reversal", async () => {
  prepare(
    "install -D /bin/true local/libexec/flotilla/node; ln -s 1 opt/flotilla/current; printf old >etc/flotilla/f",
  );

  const installed = () => [readlinkSync(`${root}/opt/flotilla/current`), read("etc/flotilla/f")];
  await steps.changeOver(connection, {
    release: "2",
    files: [{ path: "/etc/flotilla/f", text: "new" }],
    takesSshKey: false,
  });

  cutPower();
  assert.equal(installed(), ["2", "new"]);
  assert.match(read("local/bin/flotillad"), "flotillad.js");

  await steps.changeBack(connection);
  cutPower();
  assert.equal(installed(), ["1", "old"]);
});

test("an artifact stays received and installed", async () => {
  const [store, hash] = [localStore(`${root}/store`), createHash("sha256").update("text").digest("hex")];
  await store.write(hash, 4, 0, Buffer.from("text"));
  cutPower();
  await store.install({ hash, name: "app", isArchive: false });
  cutPower();
  assert.is(read(`store/${hash}/app`), "text");
});

for (const template of ["postgresql.service", "postgresql@.service"]) {
  test(`a WAL segment that ${template} has archived lasts`, async () => {
    const { text } = await renderArgument(template, ["backup=/srv/backups"]);
    const [, command = ""] = /"archive_command=(.*?)"/.exec(text) ?? [];
    prepare("rm -rf wal; mkdir -p pgdata copy; echo commit >pgdata/segment");
    execFileSync("sh", ["-c", command.replace(/%%[pf]/g, "segment")], { cwd: `${root}/pgdata` });
    cutPower();
    assert.is(String(prepare("gzip -dc <wal/segment")), "commit\n");
  });
}

test("durable_write keeps the mode, and changes nothing if its command fails", async () => {
  prepare("echo old >file; chmod 640 file");

  const script =
    "durable_write /file echo new; durable_write /file sh -c 'echo half; false' || stat -c %a /file*";
  assert.is(await steps.runShell(connection, script), "640\n");

  cutPower();
  assert.is(read("file"), "new\n");
});

/** Calls the functions of PostgreSQL's scripts as root, with an instance's directory that holds a commit. */
function onInstance(commands: string): void {
  prepare("rm -rf pg; mkdir -p pg/db/pgdata pg/db.new pg/db.replica; echo commit >pg/db/pgdata/file");

  const parts = ["state", "rebuild"].map((name) =>
    shellScript(`features/replica-sets/scripts/postgresql/${name}.sh`),
  );

  const setUp = "run=$PWD as_postgres=(); load_state; disk=1 data=1; save_state; sync -f .";
  execFileSync(
    "bash",
    [
      "-c",
      [...programScripts("postgresql-password", "postgresql-replicated"), ...parts, setUp, commands].join(
        "\n",
      ),
    ],
    {
      cwd: `${root}/pg`,
      env: { PATH: process.env["PATH"], FLOTILLA_UNIT: "db@1.service", PG_DIRECTORY: `${root}/pg/db` },
    },
  );

  cutPower();
}

test("data that a clone sets aside do not return to a directory that is marked as disposable", () => {
  onInstance('contents() { echo own; }; rm() { exit; }; swap_in "$PG_DIRECTORY.new" keep');
  assert.match(read("pg/db.replica/state"), /^1 0 0 no /);
  assert.is(String(prepare("cat pg/db.before-*/pgdata/file")), "commit\n");
});

test("an instance that is recorded as rewound is a standby", () => {
  onInstance("rewind() { :; }; rebuild rewind 2 1 primary");
  assert.match(read("pg/db.replica/state"), /^1 0 2 recovering /);
  assert.ok(existsSync(`${root}/pg/db/pgdata/standby.signal`));
});

test("a new database keeps its name", () => {
  const imitations =
    'major_version() { echo 15; }; chown() { :; }; run_as_postgres() { mkdir "$3"; }; confined() { shift; "$@"; }';
  onInstance(`${imitations}; create "$PWD/new" /programs`);
  assert.match(read("pg/new/pgdata/pg_hba.conf"), "scram-sha-256");
});

test("a segment that bridges two timelines is not left empty", () => {
  const segment = "1".padStart(24, "0");
  const server = `pg() { if [ "$1" = psql ]; then echo ${"2".padStart(24, "0")}; else "$@"; fi; }`;
  onInstance(
    `${server}; mkdir -p pgdata/pg_wal; echo commit >pgdata/pg_wal/${segment}; pg_save_bridge; sync -d bridge`,
  );

  assert.is(String(prepare(`gzip -dc <pg/bridge/${segment}`)), "commit\n");
});

test.run();
