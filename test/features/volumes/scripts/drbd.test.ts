import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { drbdDriver } from "../../../../src/features/volumes/scripts/drivers.ts";

// The driver against a stand-in for DRBD's commands, which speaks in their recorded words. `just story drbd` has the real ones.
const directory = mkdtempSync(join(tmpdir(), "drbd-"));
const at = { m1: "198.18.163.11", m2: "198.18.163.12" } as const;

test.before(() => {
  writeFileSync(join(directory, "driver"), drbdDriver);
  for (const program of ["drbdadm", "drbdsetup", "uname"]) {
    copyFileSync(fileURLToPath(new URL("drbd.sh", import.meta.url)), join(directory, program));
  }
});

test.after(() => rmSync(directory, { recursive: true }));

test.before.each(() => {
  for (const machine of ["m1", "m2"]) {
    put(machine, "Secondary UpToDate");
    rmSync(join(directory, `notes-${machine}`), { recursive: true, force: true });
    mkdirSync(join(directory, `notes-${machine}`));
  }

  put("link", "Connected");
  put("calls", "");
  for (const file of ["open", "suspended"]) rmSync(join(directory, file), { force: true });
});

const put = (file: string, text: string) => writeFileSync(join(directory, file), `${text}\n`);
const calls = () => readFileSync(join(directory, "calls"), "utf8");

const environmentOf = (machine) => ({
  ...{ PATH: `${directory}:${process.env["PATH"]}`, DRBD: directory, HOST: machine },
  ...{
    FLOTILLA_MACHINE: `id-${machine}`,
    DRBD_NOTES: join(directory, `notes-${machine}`),
    DRBD_CONNECT_S: "0",
  },
});

function drbd(machine: keyof typeof at, verb: string, more: Readonly<Record<string, string>> = {}) {
  const { volume = "db", owner = "", ...environment } = more;
  const env = { ...environmentOf(machine), ...environment };
  const run = spawnSync("bash", [join(directory, "driver"), verb, volume, owner], { env, encoding: "utf8" });
  return { status: run.status, said: run.stdout.trim(), problem: run.stderr.trim() };
}

/** Resolves once the machine is primary without its peer, and waits. */
async function attachAlone(machine: keyof typeof at, more: Readonly<Record<string, string>> = {}) {
  const attaching = spawn("bash", [join(directory, "driver"), "attach", "db"], {
    env: { ...environmentOf(machine), ...more },
  });

  const ended = once(attaching, "exit");
  while (!readFileSync(join(directory, machine), "utf8").startsWith("Primary")) await setTimeout(20);
  return { attaching, ended };
}

const fine = (said = "") => ({ status: 0, said, problem: "" });

test("its primary has it, and is named by the address that the cluster has", () => {
  assert.equal(drbd("m1", "owner"), fine());
  assert.equal(drbd("m1", "attach"), fine("/dev/drbd0"));
  assert.equal(drbd("m1", "attach"), fine("/dev/drbd0"));
  assert.equal(drbd("m1", "owner"), fine("id-m1"));
  assert.equal(drbd("m2", "owner"), fine(at.m1));

  const { status, problem } = drbd("m2", "attach");
  assert.is(status, 3);
  assert.match(problem, "(-1) Multiple primaries not allowed by config");
  assert.is(calls().match(/drbdadm primary/g)?.length, 2);
});

test("a machine lets go of its own; not while somebody has the device open", () => {
  drbd("m1", "attach");
  put("open", "");

  const { status, problem } = drbd("m1", "detach", { owner: "id-m1" });
  assert.is(status, 3);
  assert.match(problem, "Device is held open by someone");

  rmSync(join(directory, "open"));
  for (const _twice of [1, 2]) assert.equal(drbd("m1", "detach", { owner: "id-m1" }), fine());
  assert.equal(drbd("m2", "owner"), fine());
});

test("who is not seen may have it, but for what this machine had last itself", () => {
  put("link", "Connecting");
  assert.equal(drbd("m2", "owner"), fine(at.m1));

  put("link", "Connected");
  drbd("m2", "attach");
  drbd("m2", "detach", { owner: "id-m2" });
  put("link", "Connecting");
  assert.equal(drbd("m2", "owner"), fine());

  // It had it last until another one was seen to have it.
  put("link", "Connected");
  put("m1", "Primary UpToDate");
  assert.equal(drbd("m2", "owner"), fine(at.m1));

  put("link", "Connecting");
  assert.equal(drbd("m2", "owner"), fine(at.m1));
});

test("a primary whose release is proven is disconnected, and the secondary is primary without force", async () => {
  drbd("m1", "attach");
  assert.equal(drbd("m2", "detach", { owner: at.m1 }), fine());
  assert.equal(drbd("m2", "owner"), fine(at.m1));

  const { ended } = await attachAlone("m2");
  drbd("m2", "copies", { FLOTILLA_STALE: at.m1 });
  assert.equal(await ended, [0, null]);
  assert.match(calls(), "drbdadm connect db");
  assert.not.match(calls(), "primary --force");

  // The old one is back, primary still, and lets go of it by itself.
  assert.equal(drbd("m1", "detach", { owner: "id-m1" }), fine());
  assert.equal(drbd("m2", "owner"), fine("id-m2"));
  assert.equal(drbd("m2", "detach", { owner: at.m1 }), fine());
});

test("old data are refused, by DRBD or by what the cluster knows of this copy", () => {
  put("m2", "Secondary Outdated");
  put("link", "Connecting");

  const { status, problem } = drbd("m2", "attach");
  assert.is(status, 1);
  assert.match(problem, "cannot promote this machine to primary (disk: Outdated;");
  assert.match(problem, "(-2) Need access to UpToDate data");

  put("m2", "Secondary UpToDate");
  assert.match(
    drbd("m2", "attach", { FLOTILLA_COPY: "away" }).problem,
    "the replica on this machine is outdated (last known state: away)",
  );

  put("link", "Connected");
  assert.equal(drbd("m2", "attach", { FLOTILLA_COPY: "away" }), fine("/dev/drbd0"));
});

test("a Consistent replica without its peer needs the operator's consent", () => {
  put("m2", "Secondary Consistent");
  put("link", "Connecting");

  const { status, problem } = drbd("m2", "attach", { DRBD_AGREE_S: "1" });
  assert.not.match(calls(), "drbdadm primary");
  assert.is(status, 1);
  assert.match(problem, /may lack acknowledged writes.*'drbdadm primary db'/);

  put("m2", "Primary UpToDate");
  assert.equal(drbd("m2", "attach"), fine("/dev/drbd0"));
});

test("a Consistent replica is promoted if the cluster knows it as the only good one", async () => {
  put("m2", "Secondary Consistent");
  put("link", "Connecting");

  const { ended } = await attachAlone("m2", { FLOTILLA_STALE: at.m1 });
  drbd("m2", "copies", { FLOTILLA_STALE: at.m1 });
  assert.equal(await ended, [0, null]);
});

test("a primary that lost its peer writes alone once the cluster knows the other copy to be old, and not before", () => {
  drbd("m1", "attach");
  put("link", "Connecting");
  put("suspended", "");

  const doesWait = (stale: string) => {
    assert.equal(drbd("m1", "copies", { FLOTILLA_STALE: stale }), fine(`${at.m1} whole\n${at.m2} away`));
    return existsSync(join(directory, "suspended"));
  };

  assert.ok(doesWait(""));
  assert.ok(doesWait(`${at.m1} ${at.m2}`));
  assert.not.ok(doesWait(at.m2));
  assert.not.ok(doesWait(at.m2));
  assert.is(calls().match(/resume-io/g)?.length, 1);
});

test("who takes over alone has nothing written before the cluster knows the other copy to be old", async () => {
  put("link", "Connecting");
  const alone = drbd("m1", "attach", { DRBD_AGREE_S: "1" });
  assert.is(alone.status, 1);
  assert.match(
    alone.problem,
    `peer ${at.m2} is unreachable, and the leader has not yet marked its replica as outdated`,
  );
  assert.is(readFileSync(join(directory, "m1"), "utf8"), "Secondary UpToDate\n");

  const { attaching, ended } = await attachAlone("m1");
  drbd("m1", "copies");
  await setTimeout(300);
  assert.is(attaching.exitCode, null);

  drbd("m1", "copies", { FLOTILLA_STALE: at.m2 });
  assert.equal(await ended, [0, null]);
});

test("only a primary for the cluster has to wait", () => {
  const isHeld = () => existsSync(join(directory, "notes-m1", ".db.held"));
  drbd("m1", "attach");
  assert.ok(isHeld());

  drbd("m1", "detach", { owner: "id-m1" });
  assert.not.ok(isHeld());

  // It had the volume in this boot, and a fence ended that.
  drbd("m1", "attach");
  put("m1", "Secondary UpToDate");
  assert.equal(drbd("m1", "attach"), fine("/dev/drbd0"));
  assert.ok(isHeld());
});

test("after a split brain it says what a person has to do", () => {
  put("link", "StandAlone");
  const { status, problem } = drbd("m1", "owner");
  assert.is(status, 1);
  assert.match(problem, `disconnected from ${at.m2}, manually or after a split brain: run`);
  assert.match(problem, "drbdadm connect --discard-my-data db");
});

test("a command that hangs is killed, and named", () => {
  for (const [hangs, verb] of [
    ["status", "owner"],
    ["primary", "attach"],
  ] as const) {
    const { status, problem } = drbd("m1", verb, { HANGS: hangs, DRBD_STEP_S: "1" });
    assert.is(status, 1);
    assert.match(problem, new RegExp(`^drbd(adm|setup) ${hangs} timed out after 1 s and was killed`));
  }
});

test("it is brought up where it is down; a machine without it says so", () => {
  put("m1", "down UpToDate");
  assert.equal(drbd("m1", "attach"), fine("/dev/drbd0"));
  assert.match(calls(), "drbdadm adjust db");

  const gone = drbd("m1", "owner", { volume: "nope" });
  assert.is(gone.status, 2);
  assert.match(gone.problem, "'nope' not defined in your config");
  assert.is(drbd("m1", "copies", { volume: "nope" }).status, 4);
});

test("copies are told by who can know: the primary, or whoever sees the others", () => {
  assert.equal(drbd("m2", "copies"), fine(`${at.m2} whole\n${at.m1} whole`));
  drbd("m1", "attach");
  put("m2", "Secondary Inconsistent");
  assert.equal(drbd("m1", "copies"), fine(`${at.m1} whole\n${at.m2} rebuilding 2097152 bytes`));

  put("link", "Connecting");
  assert.equal(drbd("m1", "copies"), fine(`${at.m1} whole\n${at.m2} away`));
  assert.equal(drbd("m2", "copies").status, 4);
});

test.run();
