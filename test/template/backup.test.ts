import "../features.ts";
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { parseUnit } from "../../src/core/unit/unit.ts";
import { findTemplate } from "../../src/template/find.ts";
import { renderTemplate } from "../../src/template/render.ts";
import type { Settings } from "../../src/template/template.ts";
import { commandsOf, runCommand } from "../features/datasets/scripts/run-unit.ts";

const test = suite<{ directory: string }>("backup");

test.before.each((context) => {
  context.directory = mkdtempSync(join(tmpdir(), "backup-"));
});

test.after.each(({ directory }) => rmSync(directory, { recursive: true }));

const rendered = async (template: string, settings: Settings) => {
  const { name, text } = renderTemplate(await findTemplate(template), settings);
  return { text, unit: parseUnit(name, text) };
};

/** Runs a unit's script with a stand-in for restic, a shell script of the test's. */
async function run(
  directory: string,
  template: string,
  key: string,
  restic: string,
  { follow = "", ...more }: Readonly<Record<string, string>> = {},
  args: readonly string[] = [],
) {
  const data = join(directory, "data");
  const { text } = await rendered(template, { directory: data, follow });

  writeFileSync(
    join(directory, "restic"),
    `#!/bin/sh\n[ "$2" != --help ] || exit\necho "$@" >>${directory}/asked\n${restic}\n`,
  );

  chmodSync(join(directory, "restic"), 0o755);

  // Root would otherwise give restic a read-only view, in which the stand-in cannot play the service.
  writeFileSync(join(directory, "unshare"), '#!/bin/sh\n[ $1 = --mount ] || exit 0\nshift 3; exec "$@"\n', {
    mode: 0o755,
  });

  writeFileSync(join(directory, "mount"), "#!/bin/sh\n", { mode: 0o755 });

  const env = {
    ...{ PATH: `${directory}:${process.env["PATH"]}`, BACKUP_TAG: "app-redis" },
    ...{ BACKUP_DIRECTORY: data, BACKUP_LOCK: join(directory, "lock") },
    RESTORE_REQUEST: join(directory, "request"),
    BACKUP_RESTIC: "",
    RESTIC_CACHE_DIR: join(directory, "cache"),
    // restic reads this kind directly. test/e2e/backups/consistency.test.ts covers the kind `files`.
    BACKUP_KIND: "redis",
    ...more,
  };

  const { status, said } = runCommand(text, [...commandsOf(text, key)[0], ...args], env);
  const asked = existsSync(join(directory, "asked")) ? readFileSync(join(directory, "asked"), "utf8") : "";
  return { status, said, asked, data };
}

/** A repository with one snapshot of a directory that holds the file `f`. */
const withSnapshot = (directory: string) => `case $1 in
snapshots) echo '[{"short_id":"1"}]';;
restore) for a; do t=\${a#--target=}; done; mkdir -p "$t${directory}/data"; echo 1 >"$t${directory}/data/f";;
esac`;

test("the units go together, and nothing of the secret is in them", async () => {
  const backup = await rendered("backup.service", { directory: "/var/lib/redis" });
  assert.is(backup.unit.name, "app-redis-backup.service");

  // What it required would be needed wherever its timer runs, and could not be stopped.
  assert.equal(backup.unit.requires, []);
  assert.equal(backup.unit.fleet.machineOf, ["app-redis.service"]);
  assert.ok(backup.unit.flotilla.exclusive);
  assert.equal(backup.unit.flotilla.backup, {
    ...{ of: "app-redis.service", maxAgeMs: 3_600_000, verifyMs: 604_800_000 },
    ...{ repository: undefined, isForStopped: true, excludesFiles: false, isForMachine: false },
  });
  assert.equal(
    backup.unit.flotilla.files.map(({ name, isSecret }) => [name, isSecret]),
    [["restic.env", true]],
  );
  assert.match(backup.text, "EnvironmentFile=%t/flotilla-files/%n/restic.env\n");

  const timer = await rendered("backup.timer", { every_s: 5 });
  assert.equal(timer.unit.triggers, ["app-redis-backup.service"]);
  assert.match(timer.text, "OnUnitActiveSec=5\nAccuracySec=100ms\n");
  assert.match((await rendered("backup.timer", { calendar: "daily" })).text, "OnCalendar=daily\n");

  const restore = await rendered("restore.service", { directory: "/var/lib/redis" });
  assert.not.ok(restore.unit.runsOnce, "it stays active, so that the service may require it");
  assert.match(restore.text, "Before=app-redis.service\n");
  assert.is(restore.unit.flotilla.restores, "app-redis.service");

  const redis = await rendered("redis.service", { mount: "/var/lib", local: "yes", restore: "yes" });
  assert.equal(redis.unit.requires, ["app-redis-restore.service"]);
  assert.ok(redis.unit.flotilla.exclusive);
});

test("whether there are data is asked when the disk that they are on is there", async () => {
  const { unit } = await rendered("restore.service", { directory: "/mnt/data/app 100%" });
  assert.ok(unit.mountsFor.includes("/mnt/data/app 100%"));
});

test("by hand there is a file in its place, and nothing of Flotilla is needed", async () => {
  for (const template of ["backup.service", "restore.service"]) {
    const { text } = await rendered(template, { directory: "/d", environment_file: "/etc/restic.env" });
    assert.match(text, "EnvironmentFile=/etc/restic.env\n");
    assert.not.match(text, "Secret=");
  }
});

test("what stands in hooks and patterns reaches the shell as it was given", async () => {
  const { text } = await rendered("backup.service", {
    ...{ directory: "/d", before: 'echo "$HOME" 100%', exclude: ["*.tmp", "a b"], keep: "" },
  });
  assert.match(text, ' before "echo \\"$$HOME\\" 100%%"\n');
  assert.match(text, ` save "--exclude=*.tmp" "--exclude=a b"\n`);
  assert.not.match(text, "--keep-");
});

test("a pattern that matches the directory's own name leaves out only what is in it", async ({
  directory,
}) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "1");

  const patterns = ["--exclude=data", "--exclude=a b", "--exclude=/proc"];
  const script = [directory, "backup.service", "ExecStart", "[ $1 != snapshots ] || echo '[]'"] as const;
  const { status, asked, data, said } = await run(...script, {}, patterns);
  assert.is(status, 0, said);
  assert.match(asked, ` --exclude=${data}/**/data --exclude=${data}/**/a b --exclude=/proc ${data}\n`);
});

test("an empty directory gets the latest snapshot, whole or not at all", async ({ directory }) => {
  const { status, asked, data } = await run(
    directory,
    "restore.service",
    "ExecStart",
    withSnapshot(directory),
    { FLOTILLA_NEWEST: "3" },
  );
  assert.is(status, 0);
  assert.is(readFileSync(join(data, "f"), "utf8"), "1\n");
  assert.not.ok(existsSync(`${data}.restoring`));

  // Each call of restic takes half a second of CPU for its key, and the service is away meanwhile.
  assert.match(asked, /^snapshots [^\n]+\nrestore \w+ [^\n]+\n$/);
});

test("a snapshot that was asked for takes the place of the data, which are kept", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");
  writeFileSync(join(directory, "request"), "1234abcd\n");

  const broken = await run(directory, "restore.service", "ExecStart", "exit 1");
  assert.is(broken.status, 1);
  assert.is(readFileSync(join(broken.data, "f"), "utf8"), "mine");

  const { status, asked, data } = await run(
    directory,
    "restore.service",
    "ExecStart",
    withSnapshot(directory),
  );
  assert.is(status, 0);
  assert.match(asked, /^restore 1234abcd /m);
  assert.is(readFileSync(join(data, "f"), "utf8"), "1\n");

  const [aside = ""] = readdirSync(directory).filter((name) => name.startsWith("data.before-"));
  assert.is(readFileSync(join(directory, aside, "f"), "utf8"), "mine");
  assert.ok(existsSync(join(directory, "request.done")));
});

test("a snapshot of another directory does not replace the data", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");
  writeFileSync(join(directory, "request"), "1234abcd\n");

  const { status, said, data } = await run(directory, "restore.service", "ExecStart", withSnapshot("/other"));
  assert.is(readFileSync(join(data, "f"), "utf8"), "mine");
  assert.is(status, 1);
  assert.match(said, "restore-elsewhere");
});

test("what a restore that was cut off has left does not count", async ({ directory }) => {
  mkdirSync(join(directory, "data.restoring", "old"), { recursive: true });
  const half = `${withSnapshot(directory)}\n[ $1 != restore ]`;
  const cut = await run(directory, "restore.service", "ExecStart", half);
  assert.is(cut.status, 1);
  assert.not.ok(existsSync(cut.data));

  const { status, data } = await run(directory, "restore.service", "ExecStart", withSnapshot(directory));
  assert.is(status, 0);
  assert.ok(existsSync(join(data, "f")));
});

test("data that are there stay, and nobody asks the repository", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");

  const { status, asked, data } = await run(directory, "restore.service", "ExecStart", "exit 1");
  assert.is(status, 0);
  assert.is(asked, "");
  assert.is(readFileSync(join(data, "f"), "utf8"), "mine");
});

test("without a snapshot a service begins empty; without an answer it does not begin", async ({
  directory,
}) => {
  const empty = "[ $1 != list ] || exit 0; [ $1 = snapshots ] && echo '[]'";
  const none = await run(directory, "restore.service", "ExecStart", empty);
  assert.is(none.status, 0);
  assert.match(none.said, "app-redis has no snapshot yet");
  assert.not.ok(existsSync(`${none.data}.restoring`));

  const elsewhere = `[ $1 = snapshots ] && echo '[{"short_id":"1"}]'`;
  const other = await run(directory, "restore.service", "ExecStart", elsewhere);
  assert.is(other.status, 1, "there is one, and it cannot be restored");
  assert.not.ok(existsSync(other.data));

  const dead = await run(directory, "restore.service", "ExecStart", "echo Fatal: no answer >&2; exit 1");
  assert.is(dead.status, 1);
  assert.not.ok(existsSync(dead.data));
});

test("locks of dead owners go, but only when the run before did not end well here", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");

  const first = await run(directory, "backup.service", "ExecStart", "");
  assert.is(first.status, 0);
  assert.match(
    first.asked,
    /^snapshots --no-lock --json\nlist locks --no-lock --quiet\nbackup --quiet --tag=app-redis .*\/data\n$/,
  );

  writeFileSync(join(directory, "lock.clean"), "");
  rmSync(join(directory, "asked"));

  const next = await run(directory, "backup.service", "ExecStart", "");
  assert.match(next.asked, /^backup/);
  assert.not.ok(existsSync(join(directory, "lock.clean")), "a run that is cut off is not clean");
});

test("on another machine the repository is made when it is missing, and looked at once after each choice", async ({
  directory,
}) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "1");

  const { text, unit } = await rendered("backup.service", { directory: "/d", follow: "cluster" });
  assert.ok(unit.flotilla.backup?.isForMachine);
  assert.equal(
    unit.flotilla.files.map(({ name }) => name),
    ["restic.env"],
  );
  assert.match(text, "RESTIC_REPOSITORY=/var/backups/app-redis\n");

  const save = async (copy: string) => {
    rmSync(join(directory, "asked"), { force: true });
    const missing = "[ $1 != cat ] || { echo Is there a repository; exit 1; }";
    const more = { BACKUP_COPY: copy, follow: "cluster" };
    const { status, asked } = await run(directory, "backup.service", "ExecStart", missing, more);
    assert.is(status, 0);

    renameSync(join(directory, "lock.begun"), join(directory, "lock.clean"));
    return asked;
  };

  assert.match(await save("7"), /^cat config .*\ninit .*\n(.*\n)*backup --quiet --tag=app-redis,copy-7 /);
  assert.match(await save("7"), /^backup /);
  assert.match(await save("9"), /^cat config /);
});

test("of copies only those that were made after the last choice are restored", async ({ directory }) => {
  const env = { BACKUP_COPY: "9", FLOTILLA_NEWEST: "14" };
  const { asked } = await run(directory, "restore.service", "ExecStart", withSnapshot(directory), env);
  assert.match(asked, /^snapshots .*--tag=app-redis,copy-9$/m);
});

test("a repository that has snapshots of another service is left alone", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");

  const listing = (tag: string) =>
    `[ $1 != snapshots ] || echo '[{"time":"t","tree":"7","tags":["${tag}"],"summary":{"files_new":1},"id":"1","short_id":"1"}]'`;

  const taken = await run(directory, "backup.service", "ExecStart", listing("app-other"));
  assert.is(taken.status, 1);
  assert.match(taken.said, "backup-repository-taken");
  assert.not.match(taken.asked, /unlock|^backup/m);
  assert.is((await run(directory, "backup.service", "ExecStart", listing("app-redis"))).status, 0);
});

test("a lock of the other machine that it was on meanwhile goes, too", async ({ directory }) => {
  const refuseOnce = `[ $1 != list ] || [ -e ${directory}/unlocked ] || echo 1; [ $1 != forget ] || [ -e ${directory}/unlocked ]; s=$?; [ $1 != unlock ] || touch ${directory}/unlocked; exit $s`;
  const { status, asked } = await run(directory, "backup.service", "ExecStartPost", refuseOnce);
  assert.is(status, 0);
  assert.match(asked, /^forget .*\nlist locks .*\nunlock --quiet\nlist locks .*\nforget /);
});

test("options of restic: variables are the machine's, and nothing else is special", async ({ directory }) => {
  const option = 'sftp.command=ssh -i "$BACKUP_FILES/id" `x` $(y)';
  const { text } = await rendered("backup.service", { directory: "/d", options: [option], files: ["id"] });
  assert.match(text, "Secret=restic.env id\n");

  const [, defined = ""] = /^Environment="BACKUP_RESTIC=(.*)"$/m.exec(text) ?? [];
  const unescaped = defined.replace(/\\(.)/g, "$1");
  writeFileSync(join(directory, "restic"), '#!/bin/sh\nprintf "%s|" "$@"\n');
  chmodSync(join(directory, "restic"), 0o755);

  const env = { PATH: `${directory}:${process.env["PATH"]}`, BACKUP_FILES: "/files" };
  const { stdout } = spawnSync("/bin/sh", ["-ec", `${unescaped}; restic "a b"`], { env, encoding: "utf8" });
  assert.is(stdout, '-o|sftp.command=ssh -i "/files/id" `x` $(y)|a b|');
});

test("a restored dump becomes data before it takes its place, or nothing does", async ({ directory }) => {
  const settings = { directory: join(directory, "data"), after: "cat f >made" };
  const { text } = await rendered("restore.service", settings);
  assert.match(text, 'Environment="RESTORE_AFTER=cat f >made"\n');

  const after = (command: string) =>
    run(directory, "restore.service", "ExecStart", withSnapshot(directory), { RESTORE_AFTER: command });

  const failed = await after("cat nix >made");
  assert.is.not(failed.status, 0);
  assert.not.ok(existsSync(failed.data));

  const { status, data } = await after("cat f >made");
  assert.is(status, 0);
  assert.is(readFileSync(join(data, "made"), "utf8"), "1\n");
});

test("a snapshot in which files are missing is not kept", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");

  const incomplete = await run(directory, "backup.service", "ExecStart", "[ $1 != backup ] || exit 3");
  assert.is(incomplete.status, 3);
  assert.match(incomplete.asked, /\nforget --quiet --tag=app-redis latest\n$/);

  const refused = await run(directory, "backup.service", "ExecStart", "[ $1 != backup ] || exit 1");
  assert.is(refused.status, 1);
  assert.not.match(refused.asked.slice(incomplete.asked.length), "forget");
});

test("a snapshot of a directory that was emptied meanwhile is not kept", async ({ directory }) => {
  const keeps = async (restic: string) => {
    mkdirSync(join(directory, "data"));
    writeFileSync(join(directory, "data", "f"), "mine");

    const { status, said, asked } = await run(directory, "backup.service", "ExecStart", restic);
    assert.is(status, 3);
    assert.match(said, "backup-empty");
    assert.match(asked, /\nforget --quiet --tag=app-redis latest\n$/);
  };

  await keeps(`[ $1 != backup ] || rm -r ${directory}/data`);
  await keeps(`[ $1 != backup ] || rm ${directory}/data/f`);
});

test("a snapshot half of which is from before a restore is not kept", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  writeFileSync(join(directory, "data", "f"), "mine");

  const restored = `mv ${directory}/data ${directory}/aside; mkdir ${directory}/data; echo 1 >${directory}/data/f`;
  const { status, asked } = await run(
    directory,
    "backup.service",
    "ExecStart",
    `[ $1 != backup ] || { ${restored}; }`,
  );
  assert.is(status, 3);
  assert.match(asked, /\nforget --quiet --tag=app-redis latest\n$/);
});

test("nothing is pruned while a snapshot is restored", async ({ directory }) => {
  const prune = `flock -x -n ${directory}/lock echo pruned >>${directory}/asked`;
  const { status, asked } = await run(
    directory,
    "restore.service",
    "ExecStart",
    `${withSnapshot(directory)}\n${prune}; exit 0`,
  );
  assert.is(status, 0);
  assert.not.match(asked, "pruned");
});

test("an empty directory is not saved: it would become the latest snapshot", async ({ directory }) => {
  mkdirSync(join(directory, "data"));
  const { status, said } = await run(directory, "backup.service", "ExecStart", "");
  assert.is(status, 1);
  assert.match(said, "backup-empty");
});

test("forgetting gives room back now and then", async ({ directory }) => {
  const first = await run(directory, "backup.service", "ExecStartPost", "");
  assert.match(first.asked, /^forget .* --prune/);

  const next = await run(directory, "backup.service", "ExecStartPost", "");
  assert.not.match(next.asked.split("\n")[1] ?? "", "--prune");
});

test("an unreadable listing is not taken for an empty repository", async ({ directory }) => {
  for (const answers of [
    "snapshots) echo 'could not load snapshots: permission denied' >&2; echo '[]';;",
    "snapshots) echo '[]';; list) [ $2 != packs ] || echo 0a1b;;",
  ]) {
    const { status, said } = await run(
      directory,
      "restore.service",
      "ExecStart",
      `case $1 in restore) exit 1;; ${answers} esac`,
    );
    assert.is(status, 1);
    assert.match(said, "backup-damaged");
  }
});

test("an unreadable snapshot is skipped, unless it may be the only one of the last placement", async ({
  directory,
}) => {
  const listing = [
    ["a1", 9],
    ["a2", 10],
    ["a3", 10],
    ["a4", 9],
  ].map(([short_id, stay]) => ({ tags: ["app-redis", `stay-${stay}`], short_id }));

  const restic = `[ $1 != snapshots ] || { echo 'Ignoring "ff": invalid data' >&2; echo '${JSON.stringify(listing)}'; exit; }
${withSnapshot(directory)}`;

  const restore = (FLOTILLA_NEWEST) =>
    run(directory, "restore.service", "ExecStart", restic, { FLOTILLA_NEWEST });

  assert.is((await restore("11")).status, 1);
  const { status, said, asked } = await restore("10");
  assert.is(status, 0, said);
  assert.match(asked, /^restore a3 /m);
  assert.match(said, "warning: using a3");
});

test("a snapshot during which Redis rewrote its append-only file is not kept", async ({ directory }) => {
  const manifest = join(directory, "data/appendonlydir/appendonly.aof.manifest");
  mkdirSync(join(manifest, ".."), { recursive: true });
  writeFileSync(manifest, "seq 1");

  const { status, asked } = await run(
    directory,
    "backup.service",
    "ExecStart",
    `[ $1 != backup ] || echo seq 2 >${manifest}`,
  );
  assert.is(status, 3);
  assert.match(asked, /\nforget --quiet --tag=app-redis latest\n$/);
});

test("a failed request reports restic's reason, and leaves no staging directory", async ({ directory }) => {
  writeFileSync(join(directory, "request"), "1234abcd\n");
  const restic = "echo Fatal: wrong password at rest:https://me:secret@nas >&2; exit 12";
  const { status, data } = await run(directory, "restore.service", "ExecStart", restic, {
    FLOTILLA_NEWEST: "3",
  });
  assert.is(status, 12);
  assert.is(
    readFileSync(join(directory, "request.problem"), "utf8"),
    "restore-failed\nFatal: wrong password at rest:https://nas\n",
  );
  assert.not.ok(existsSync(`${data}.restoring`));
});

test("a repository with only another service's snapshots does not start a service empty", async ({
  directory,
}) => {
  const restic = (tag) => `case $1 in
restore) exit 1;;
list) echo 0a1b;;
snapshots) case $* in *--tag=*) echo '[]';; *) echo '[{"tree":"7","tags":["${tag}"],"short_id":"1"}]';; esac;;
esac`;

  const { status, said, data } = await run(directory, "restore.service", "ExecStart", restic("db"));
  assert.is(status, 1);
  assert.match(said, /backup-repository-taken: .*another service \(db\).*--into/);
  assert.not.ok(existsSync(data));

  const own = await run(directory, "restore.service", "ExecStart", restic("unchecked/app-redis"));
  assert.match(own.said, "has no snapshot yet");
});

test("a symbolic link is not saved in place of the data", async ({ directory }) => {
  symlinkSync(directory, join(directory, "data"));
  const { status, said, asked } = await run(directory, "backup.service", "ExecStart", "");
  assert.equal([status, asked], [1, ""]);
  assert.match(said, "backup-link");
});

test.run();
