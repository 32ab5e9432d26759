import { spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import type { UnitRecord } from "../../../../src/core/cluster/state.ts";
import { composeScript } from "../../../../src/features/containers/scripts/compose.ts";
import { withSuppliedScript } from "../../../../src/features/containers/scripts/supplied-script.ts";
import { missing, testUnless } from "../../../needs.ts";
import { releasedComposeScript } from "../../../released/compose-script.ts";

const top = realpathSync(mkdtempSync(`${tmpdir()}/flotilla-`));
test.after(() => rmSync(top, { recursive: true }));

// The script takes the first four components of a path for the dataset.
const data = `${top}/a/b/c/directory`;
mkdirSync(dirname(data), { recursive: true });

const runtime = `${top}/run/shop-web`;
mkdirSync(runtime, { recursive: true });

function write(directory: string, files: Record<string, string>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${directory}/${name}`), { recursive: true });
    writeFileSync(`${directory}/${name}`, text);
  }
}

function call(...words: string[]): string {
  const script = composeScript();
  const env = { ...process.env, RUNTIME_DIRECTORY: runtime, PATH: `${top}/bin:${process.env["PATH"]}` };
  const { status, stdout, stderr } = spawnSync("sh", ["-c", script, "sh", ...words], {
    env,
    encoding: "utf8",
  });

  return `${status} ${stdout}${stderr}`.trim();
}

function release(files: Record<string, string>): string {
  rmSync(`${top}/release`, { recursive: true, force: true });
  write(`${top}/release`, files);
  return call("merge", `${top}/release`, data, `${top}/record`);
}

const contents = (...names: string[]): string[] =>
  names.map((name) => (existsSync(`${data}/${name}`) ? readFileSync(`${data}/${name}`, "utf8") : "-"));

test("a release changes its own files, and loses no write of a container", () => {
  const names = ["sub/a b", "edited", "dropped", "added", "own"];
  assert.is(release({ "sub/a b": "1", edited: "1", dropped: "1" }), "0");

  write(data, { edited: "container", own: "container" });
  assert.is(release({ "sub/a b": "2", edited: "1", added: "2" }), "0");

  const merged = ["2", "container", "1", "2", "container"];
  assert.equal(contents(...names), merged);

  for (const conflict of [{ edited: "3" }, { edited: "1", own: "3" }]) {
    assert.match(
      release({ "sub/a b": "3", ...conflict }),
      /^1 the release changes .*(edited|own), but so has a container/,
    );
    assert.equal(contents(...names), merged);
  }

  assert.is(release({ dropped: "4" }), "0");
  assert.equal(contents(...names), ["2", "container", "4", "2", "container"]);
});

test("a release does not follow a link that a container has made", () => {
  mkdirSync(`${top}/outside`);
  symlinkSync(`${top}/outside`, `${data}/link`);

  assert.match(
    release({ "sub/a b": "2", edited: "1", added: "2", "link/file": "" }),
    /^1 .*behind a symbolic link/,
  );
  assert.not(existsSync(`${top}/outside/file`));
});

test("links in an image stay in the image", () => {
  write(`${top}/image`, { "var/file": "" });
  symlinkSync("/run", `${top}/image/var/run`);
  symlinkSync("../../../..", `${top}/image/var/up`);
  assert.is(call("in_image", `${top}/image`, "/var/run/db"), `0 ${top}/image/run/db`);
  assert.is(call("in_image", `${top}/image`, "/var/up/etc"), `0 ${top}/image/etc`);
});

function usePodman(script: string): void {
  mkdirSync(`${top}/bin`, { recursive: true });
  writeFileSync(`${top}/bin/podman`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
}

test("a VOLUME of the image gets a directory unless it is mounted, and stops a replica", () => {
  usePodman(
    `case $2 in --format) echo ${top} ;; inspect) printf '/mounted/\\n/var/a+b\\n\\n' ;; mount) echo ${top}/image ;; esac`,
  );

  write(`${top}/image`, { "var/a+b/seed": "seed" });
  const below = `${top}/a/b/anonymous/db`;
  assert.is(call("other_volumes", "--image=db", below, "/mounted"), "0");
  assert.is(
    readFileSync(`${runtime}/@volumes`, "utf8"),
    `OTHER_VOLUMES=--volume=${below}/var+a,+b:/var/a+b:z\n`,
  );
  assert.is(readFileSync(`${below}/var+a,+b/seed`, "utf8"), "seed");
  assert.match(
    call("other_volumes", "--image=db", "-", "/mounted"),
    /^1 the image keeps data in \/var\/a\+b/,
  );
  assert.is(call("other_volumes", "--image=db", "-", "/mounted", "/var/a+b"), "0");
});

const withSqlite = testUnless(missing("sqlite3"));

/** Runs SQLite, and keeps its log and index as mounts would, which it cannot delete. */
function sqlite(file: string, ...statements: string[]): string {
  const words = [file, ".filectrl persist_wal 1", ...statements];
  const { status, stdout, stderr } = spawnSync("sqlite3", words, { encoding: "utf8" });
  assert.is(status, 0, stderr);
  return stdout.trim().split("\n").at(-1) ?? "";
}

function mountLog(file: string): void {
  write(runtime, { "@volumes": "OTHER_VOLUMES=\n" });
  assert.is(call("database_log", file, "/store", ""), "0");
}

const table = (row: string) => [
  "PRAGMA journal_mode=WAL",
  "CREATE TABLE t(a)",
  `INSERT INTO t VALUES('${row}')`,
];

withSqlite("the log of a database that was closed is not applied to a file that replaces it", () => {
  sqlite(`${top}/backup`, ...table("restored"));
  sqlite(`${top}/closed`, ...table("replaced"));
  writeFileSync(`${top}/closed`, readFileSync(`${top}/backup`));

  mountLog(`${top}/closed`);
  assert.is(sqlite(`${top}/closed`, "SELECT a FROM t"), "restored");
});

withSqlite("rows that only the log has are kept, even if a power cut has left an outdated index", () => {
  for (const kind of ["present", "outdated", "missing"]) {
    const file = `${top}/${kind}`;
    sqlite(file, ...table("first"));
    const index = readFileSync(`${file}-shm`);
    sqlite(file, ".dbconfig no_ckpt_on_close on", "INSERT INTO t VALUES('second')");
    if (kind !== "present") writeFileSync(`${file}-shm`, kind === "outdated" ? index : "");

    mountLog(file);
    assert.is(sqlite(file, "SELECT count(*) FROM t"), "2", kind);
  }
});

withSqlite("the log of a database that is open is left alone", () => {
  const file = `${top}/open`;
  write(runtime, { "@volumes": "OTHER_VOLUMES=\n" });
  write(top, { "prepare.sh": composeScript() });
  const prepare = `.system RUNTIME_DIRECTORY=${runtime} sh ${top}/prepare.sh database_log ${file} /store z`;

  sqlite(file, ...table("first"), "PRAGMA wal_checkpoint", prepare);
  assert.match(readFileSync(`${runtime}/@volumes`, "utf8"), "/store-wal");
  assert.ok(readFileSync(`${file}-wal`).length > 0);
});

test("a missing working directory gets a volume, but never within another mount", () => {
  usePodman(`case $2 in inspect) echo /declared ;; mount) echo ${top}/app ;; esac`);
  write(`${top}/app`, { "srv/file": "" });
  symlinkSync("/data", `${top}/app/link`);

  const optionFor = (...paths: string[]): string =>
    call("working_directory", "--image=sha256:1", ...paths) + readFileSync(`${runtime}/@workdir`, "utf8");

  assert.is(optionFor("/scratch", "/data"), "0WORKDIR_VOLUME=--volume=/scratch\n");

  for (const paths of [["/srv"], ["/declared/a"], ["/link/a", "/data"], ["/data/a", "/link"]]) {
    assert.is(optionFor(...paths), "0", paths.join());
  }
});

test("the files of the DNS server count only if they have every network of a container", () => {
  write(`${top}/dns`, {
    front: "10.89.0.1\nab 10.89.0.2  web,www\ncd 10.89.0.3  web2,web\n",
    "back%int": "10.89.1.1\nab 10.89.1.2 fd00::2 web\n",
  });

  const read = (count: string) =>
    call("addresses_in_dns", "web", count, `${top}/dns/front`, `${top}/dns/back%int`);

  assert.equal(["2", "3"].map(read), ["0 front 10.89.0.2\nback 10.89.1.2 fd00::2", "1"]);
});

test("a container asks for its former address, until that is taken", () => {
  mkdirSync(`${top}/run/@back`);

  const recall = (): string =>
    call("recall_addresses", "front", "back") + readFileSync(`${runtime}/@addresses`, "utf8");

  const [fresh, same] = ["", ",ip=10.89.0.2"].map((option) => `0SAME_ADDRESS_0=\nSAME_ADDRESS_1=${option}\n`);
  assert.is(recall(), fresh);

  usePodman("echo back 10.89.0.2 fd00::2; echo");
  for (const name of ["ip", "nsenter"]) {
    writeFileSync(`${top}/bin/${name}`, `#!/bin/sh\necho "$*" >>${top}/${name}\n`, { mode: 0o755 });
  }

  assert.is(call("note_addresses", "shop-web"), "0");
  assert.is(readFileSync(`${top}/ip`, "utf8"), "neighbor flush to 10.89.0.2\nneighbor flush to fd00::2\n");

  usePodman("exit 125");
  assert.is(call("note_addresses", "shop-web"), "0");

  const failWith = (error: string) =>
    writeFileSync(`${top}/bin/journalctl`, `#!/bin/sh\necho 'Error: ${error}'\n`, { mode: 0o755 });

  failWith("no space left on device");
  assert.equal(Array.from({ length: 6 }, recall), Array(6).fill(same));

  failWith("IPAM error: requested ip address 10.89.0.2 is already allocated to container ID 1e96");
  assert.equal([recall(), recall(), recall()], [same, same, fresh]);

  write(`${top}/run/@back`, { "shop-db": "10.89.0.2 2\n", "shop-cache": "10.89.0.20 3\n" });
  usePodman("echo back 10.89.0.2");
  assert.is(call("note_addresses", "shop-web"), "0");
  assert.equal(readdirSync(`${top}/run/@back`), ["shop-cache", "shop-web"]);
});

/** Podman with a container whose check has a timeout of 0.1 s, runs `first` once, and then succeeds. */
function useCheck(first: string): void {
  for (const path of [`${top}/asked`, `${runtime}/@late`]) rmSync(path, { force: true });
  usePodman(`case $* in *Timeout*) echo 0.1 ;; *Output*) echo "wrong password" ;;
    *) [ -e ${top}/asked ] || { : >${top}/asked; ${first}; } ;; esac`);
}

test("the wait for health outlasts its period, Podman's errors and a check that hangs", () => {
  process.env["MAINPID"] = String(process.pid);
  for (const first of ["exit 1", "exit 125", "sleep 999"]) {
    useCheck(first);
    assert.match(
      call("await_health", "db", "0"),
      /^0 .*db is not healthy after 0 s, and keeps running.*said: wrong password$/s,
    );
  }
});

test("the wait for health fails if the container has exited or has no check", () => {
  delete process.env["MAINPID"];
  useCheck("exit 125");
  assert.match(call("await_health", "db", "9"), /^1 db has exited/);

  usePodman("true");
  assert.match(call("await_health", "db", "9"), /^1 db has no health check/);
});

test("a stop during the last step of a start stops the container", () => {
  usePodman(`case $1 in stop) echo "$*" >&2 ;; *) kill $PPID ;; esac`);
  assert.match(call("note_addresses", "web"), /stop --ignore web$/);
});

test("the leader replaces the wait of release 0.6.0", () => {
  const text = releasedComposeScript();
  const record = {
    text: "ExecStartPost=sh x await_health db 0\nTimeoutStartSec=2h\n",
    files: [{ name: "shop.prepare.sh", text }],
  } as unknown as UnitRecord;

  const statusOf = ({ files }: UnitRecord): number | null => {
    useCheck("exit 1");

    const env = {
      RUNTIME_DIRECTORY: runtime,
      MAINPID: String(process.pid),
      PATH: `${top}/bin:${process.env["PATH"]}`,
    };

    return spawnSync("sh", ["-c", files![0]!.text, "sh", "await_health", "db", "0", `${top}/pause`], { env })
      .status;
  };

  assert.equal([record, withSuppliedScript(record, undefined)].map(statusOf), [1, 0]);
  assert.match(withSuppliedScript(record, undefined).text, "TimeoutStartSec=infinity");
});

test("the subpath of a volume may be a file, but not a link", () => {
  const volume = `${dirname(data)}/volume`;
  write(volume, { file: "kept" });
  symlinkSync("file", `${volume}/link`);
  assert.is(call("volume", `${volume}/file`, "--image=web", "/file"), "0");
  assert.match(call("volume", `${volume}/link`, "--image=web", "/file"), "symbolic link");
});

test.run();
