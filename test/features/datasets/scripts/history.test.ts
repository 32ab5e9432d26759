import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { chooseSnapshot } from "../../../../src/features/datasets/decisions/restore.ts";
import { type Snapshot, snapshotsIn } from "../../../../src/features/datasets/scripts/backup-commands.ts";
import { programText } from "../../../../src/features/datasets/scripts/program.ts";

// The programs run against a stand-in for restic, which lists the rows of the test.

let root = "";
let rows: object[] = [];
const DAY = 1440;

test.before.each(() => {
  root = mkdtempSync(`${tmpdir()}/history-`);
  rows = [];

  const restic = `[ "$2" != --help ] || exit 0; echo "$@" >>${root}/calls; [ $1 != snapshots ] || cat ${root}/listing; [ $1 != restore ]`;
  const unshare = '[ $1 = --mount ] || exit 1; shift 3; exec "$@"';
  for (const [name, text] of Object.entries({ restic, unshare, mount: "" })) {
    writeFileSync(`${root}/${name}`, `#!/bin/sh\n${text}\n`, { mode: 0o755 });
  }
});

test.after.each(() => rmSync(root, { recursive: true }));

/** Adds a snapshot, whose ID is its position. `minutes` count from now. */
function add(minutes: number, tags: string, zoneHours = 0): void {
  const zone = zoneHours ? `${zoneHours < 0 ? "-" : "+"}0${Math.abs(zoneHours)}:00` : "Z";
  const time = new Date(Date.now() + 60_000 * (minutes + 60 * zoneHours)).toISOString().replace("Z", zone);
  rows.push({ time, hostname: "m1", tags: ["app", ...tags.split(",")], short_id: String(rows.length) });
}

function run(cluster: string, program: string, args: string[], variables: object = {}) {
  writeFileSync(`${root}/listing`, JSON.stringify(rows.toReversed()));
  writeFileSync(`${root}/calls`, "");

  const env = {
    ...{
      PATH: `${root}:${process.env["PATH"]}`,
      BACKUP_TAG: "app",
      BACKUP_KIND: "redis",
      BACKUP_CLUSTER: cluster,
    },
    ...{ BACKUP_DIRECTORY: `${root}/data`, BACKUP_LOCK: `${root}/lock`, RESTORE_REQUEST: `${root}/request` },
    ...{ RESTIC_CACHE_DIR: `${root}/cache`, ...variables },
  };

  const script = `export PROGRAM_PID=$$\n${programText(program)}`;
  const result = spawnSync("sh", ["-ec", script, "backup", ...args], { env, encoding: "utf8" });
  return { ...result, calls: readFileSync(`${root}/calls`, "utf8") };
}

const list = (cluster = "c"): Snapshot[] => snapshotsIn(run(cluster, "store", ["list"]).stdout);

const order = (): string =>
  list()
    .map(({ id }) => id)
    .join("");

const expiring = (cluster: string): string =>
  /--tag=(\S+)/.exec(run(cluster, "save", ["expire", "1", "--keep-last=1"]).calls)![1]!;

/** Returns the warnings. The machine's clock is `minutes` ahead. */
function save(cluster: string, stay: number, minutes = 0, variables = {}): string {
  const date = `case "$*" in *"-d now"*) shift 3 ;; esac; exec /bin/date -u -d "${minutes} minutes" "$@"`;
  writeFileSync(`${root}/date`, `#!/bin/sh\n${date}\n`, { mode: 0o755 });
  mkdirSync(`${root}/data/files`, { recursive: true });
  writeFileSync(`${root}/data.flotilla-stay`, `${stay}\n`);

  const { status, stderr, calls } = run(cluster, "save", ["save"], variables);
  writeFileSync(`${root}/lock.clean`, variables.BACKUP_COPY ?? "none");
  assert.is(status, 0, stderr);

  add(minutes, /^backup .*--tag=app,(\S+)/m.exec(calls)![1]!);
  return stderr;
}

test("earlier releases: a rebuilt cluster follows the lost one, in any time zone", () => {
  add(-400 * DAY, "stay-1");
  add(-50, "stay-9", 9);
  add(-40, "stay-1", -8);
  add(-30, "stay-2");
  assert.is(order(), "0123");
});

test("earlier releases: a machine whose clock is behind still follows its predecessor", () => {
  for (const minutes of [-20, -15, -10]) add(minutes, "stay-5");
  add(-12, "stay-14");
  assert.is(order(), "0123");
});

test("a new cluster follows snapshots from the future, which cannot make its own expire", () => {
  add(DAY, "stay-90");
  save("b", 3);
  assert.is(order(), "01");
  assert.match(expiring("b"), /^app,stay-3,cluster-b,timeline-\d+$/);

  rmSync(`${root}/data`, { recursive: true });
  assert.match(run("c", "restore", ["restore"]).calls, /^restore 1 /m);
});

test("the order holds when a replica set counts from 1, and when an older leader takes a turn", () => {
  add(-20, "stay-90,cluster-a,timeline-1");
  add(-10, "stay-90");
  save("a", 90);
  save("a", 1);
  assert.is(order(), "0123");
});

test("a lost cluster is not reported, and its snapshots expire after a week", () => {
  for (const [days, tags] of [
    [0.1, "app,cluster-b"],
    [8, "app"],
  ] as const) {
    rows = [];
    add(-days * DAY, "stay-90,cluster-a,timeline-1");
    assert.is(save("b", 3) + save("b", 3), "");
    assert.is(expiring("b"), tags);
  }
});

test("two live clusters notice each other, and keep to their own snapshots", () => {
  save("a", 3);
  save("b", 3);
  assert.match(save("a", 3), "backup-shared: the cluster b");
  assert.match(save("b", 3), "backup-shared: the cluster a");
  assert.equal(
    ["a", "b", "c"].map((cluster) => chooseSnapshot(list(cluster), "latest").id),
    ["2", "3", "3"],
  );

  rmSync(`${root}/data`, { recursive: true });
  const { calls } = run("a", "restore", ["restore"], { FLOTILLA_NEWEST: "4" });
  assert.match(calls, /^restore 2 /m);
});

const standby = { BACKUP_COPY: "1" };

function restored(): string | undefined {
  rmSync(`${root}/data`, { recursive: true, force: true });
  const { calls } = run("c", "restore", ["restore"], { ...standby, FLOTILLA_NEWEST: "3" });
  return /^restore (\w+) /m.exec(calls)?.[1];
}

for (const minutes of [60, -60, 365 * DAY, -365 * DAY]) {
  test(`a replica keeps its order through a clock that is wrong by ${minutes} minutes`, () => {
    for (const offset of [0, 0, minutes, minutes, 0, 0]) save("c", 3, offset, standby);
    assert.is(order(), "012345");
    assert.is(restored(), "5");

    // A stamp that repeats would hide a restored disk.
    assert.is(new Set(rows.map(({ tags }) => tags.at(-1))).size, 6);

    // restic would keep the snapshots from the future in place of the newest.
    if (minutes > 0) assert.is(expiring("c"), rows[5].tags.slice(0, -1).join());
  });
}

test("without a placement to look for, a restore takes the latest snapshot and not one without a placement", () => {
  add(-4 * DAY, "cluster-c,timeline-1");
  add(0, "stay-7,cluster-c,timeline-1");

  const { calls } = run("c", "restore", ["restore"], { FLOTILLA_NEWEST: "0" });
  assert.match(calls, /^restore 1 /m);
});

test("a snapshot is dated in the machine's time zone, in which restic counts the days to keep", () => {
  mkdirSync(`${root}/data/files`, { recursive: true });
  writeFileSync(`${root}/data.flotilla-stay`, "3\n");

  const restic = readFileSync(`${root}/restic`, "utf8").replace('echo "$@"', 'echo "$@" "zone=$TZ"');
  writeFileSync(`${root}/restic`, restic);

  const { calls } = run("c", "save", ["save"], { TZ: "Asia/Tokyo" });
  const [, time, zone] = /^backup .*--time=(\S+ \S+) .*zone=(.*)/m.exec(calls);
  assert.is(zone, "Asia/Tokyo");

  const expected = spawnSync("date", ["-d", time, "+%s"], { env: { TZ: zone, PATH: process.env.PATH } });
  assert.is(Math.round((Date.now() - 1000 * Number(expected.stdout)) / 3_600_000), 0);
});

/** Saves with a clock that moves by `seconds` while the repository is listed. Returns the snapshot's date, in seconds from the start. */
function dateAfterListing(seconds: number): number {
  const start = 1_800_000_000;
  const date = `case "$*" in *@*) exec /bin/date "$@" ;; *"-d now"*) shift 3 ;; esac
    offset=0; ! grep -q ^snapshots ${root}/calls || offset=${seconds}
    exec /bin/date -d "@$((${start} + offset))" "$@"`;
  writeFileSync(`${root}/date`, `#!/bin/sh\n${date}\n`, { mode: 0o755 });
  mkdirSync(`${root}/data/files`, { recursive: true });
  writeFileSync(`${root}/data.flotilla-stay`, "3\n");
  writeFileSync(`${root}/lock.clean`, "");

  const { calls } = run("c", "save", ["save"], { TZ: "UTC" });
  const [, day, time] = /^backup .*--time=(\S+) (\S+)/m.exec(calls);
  return Date.parse(`${day}T${time}Z`) / 1000 - start;
}

test("a snapshot is not dated before its contents, although the run has begun earlier", () => {
  assert.is(dateAfterListing(300), 300);

  // The next run compares its clock with this date.
  assert.match(readFileSync(`${root}/lock.timeline`, "utf8"), /^1800000300 c\/3 /);
});

test("a clock that is set back during a run does not date the snapshot before its timeline", () => {
  assert.is(dateAfterListing(-300), 0);
});

test("the listing of a first start has the usual time limit, and that of a failover a longer one", () => {
  const restic = readFileSync(`${root}/restic`, "utf8").replace('echo "$@"', 'echo "$@" "$BACKUP_LIMIT"');
  writeFileSync(`${root}/restic`, restic);
  add(-10, "stay-3,cluster-c,timeline-1");

  const callsWith = (variables) => run("c", "restore", ["restore"], variables).calls;
  assert.match(callsWith({}), /^snapshots .* timeout 60$/m);
  assert.match(callsWith({ FLOTILLA_NEWEST: "3" }), /^snapshots .* timeout 3600$/m);
});

test("release 0.12.0: the snapshots after a corrected clock follow the one from the future", () => {
  const tags = (minutes) => `stay-3,copy-1,cluster-c,timeline-1,stamp-7-${now + 60_000 * minutes}`;
  const now = Date.now() - 500;
  add(-30, tags(-30));
  for (const minutes of [60, -20, -10]) add(minutes, tags(60));
  assert.is(order(), "0123");
  assert.is(restored(), "3");

  writeFileSync(`${root}/lock.timeline`, "c/3 1 all\n");
  writeFileSync(`${root}/lock.clean`, "1");
  save("c", 3, 0, standby);
  assert.is(order(), "01234");
});

test("files on a new machine supersede another cluster's snapshots only with consent", () => {
  mkdirSync(`${root}/data/files`, { recursive: true });
  assert.is(run("b", "restore", ["restore"]).status, 0);

  add(-10, "stay-90,cluster-a,timeline-1");
  assert.is(run("b", "restore", ["restore"]).status, 1);
  assert.match(readFileSync(`${root}/request.problem`, "utf8"), "flotillactl backup restore app");

  writeFileSync(`${root}/data.flotilla-stay`, "");
  assert.is(run("b", "restore", ["restore"]).status, 0);
});

test("a replica set is empty only if its repository answers", () => {
  assert.is(run("", "store", ["stage_latest"]).stdout, "staged: empty\n");
  writeFileSync(`${root}/restic`, "#!/bin/sh\necho 'connection refused. Is there a repository' >&2; exit 1");

  const { status, stdout } = run("", "store", ["stage_latest"]);
  assert.equal([status, stdout], [1, ""]);
});

test("a staging that is stopped removes its partial copy", () => {
  writeFileSync(`${root}/restic`, `#!/bin/sh\nmkdir -p ${root}/data.restoring${root}/data`);
  const { stderr } = run("", "store", ["stage", "0", ""], { RESTORE_AFTER: "kill $PROGRAM_PID" });
  assert.not.ok(existsSync(`${root}/data.restoring`));
  assert.match(stderr, "backup-interrupted");
});

test.run();
