import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { cpus, tmpdir, totalmem } from "node:os";
import { createInterface } from "node:readline";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { sessionScript } from "../../../src/core/lease/session.ts";
import { waitUntil } from "../../tools/rig/process.ts";

// The script as a plain process, in directories of its own, below a copy of bash that is called sshd.
const test = suite("session");
const home = mkdtempSync(`${tmpdir()}/flotilla-session-`);
const run = `${home}/run`;
const units = `${home}/units`;
const kept = `${home}/given-up`;

const script = sessionScript
  .replaceAll("/run/flotilla", run)
  .replaceAll("/run/systemd/system", units)
  .replaceAll("/etc/flotilla/given-up", kept);

const sshd = `${home}/sshd`;
const limitMs = 5_000;
const open: ChildProcess[] = [];

interface Session {
  readonly child: ChildProcess;
  readonly prepared: Promise<string>;
  next(): Promise<string>;
  ask(line: string): Promise<string>;
  hello(): Promise<string[]>;
}

function connect(...words: readonly string[]): Session {
  const session = prepare();
  session.child.stdin?.write(`${words.join(" ")}\n`);
  return session;
}

function prepare(prelude = ""): Session {
  const child = spawn(sshd, ["-c", 'bash -c "$0" flotilla-session; exit 0', prelude + script]);
  open.push(child);
  child.stdin.on("error", () => {});

  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();

  const read = async () => {
    const late = new Promise<never>((_, reject) =>
      setTimeout(reject, limitMs, new Error("no answer")).unref(),
    );
    const { value, done } = await Promise.race([lines.next(), late]);

    return done ? "ended" : String(value);
  };

  const prepared = read();
  const next = () => prepared.then(read);

  const ask = (line: string) => {
    child.stdin.write(`${line}\n`);
    return next();
  };

  const hello = async () => {
    const got: string[] = [];
    for (let line = ""; line !== "end" && line !== "ended";) got.push((line = await next()));
    return got;
  };

  return { child, prepared, next, ask, hello };
}

/** The answer without its clock, which must be one. */
async function answer(session: Session, line: string): Promise<string> {
  const [word = "", now] = (await session.ask(line)).split(" ");
  assert.match(now ?? "", /^\d+$/);
  return word;
}

const boot = () => readFileSync("/proc/sys/kernel/random/boot_id", "utf8").trim();
const uptimeCs = () => Math.round(Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) * 100);

test.before(() => copyFileSync("/bin/bash", sshd));

test.before.each(() => {
  for (const directory of [run, units, kept]) {
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory);
  }
});

test.after.each(async () => {
  for (const child of open.splice(0)) {
    const gone = child.exitCode ?? child.signalCode ?? once(child, "exit");
    child.stdin?.end();
    await gone;
  }
});

test.after(() => rmSync(home, { recursive: true, force: true }));

test("is bash, whole and quiet", () => {
  execFileSync("bash", ["-n", "-c", sessionScript]);
});

/** What this host has, as Node sees it. */
const has = `has ${totalmem() / 1024} ${cpus().length}`;

test("lists what is ours on the machine, then answers line by line", async () => {
  mkdirSync(`${units}/a@1.service.d`);
  writeFileSync(`${units}/a@1.service.d/zz-flotilla.conf`, "");
  mkdirSync(`${units}/other.service.d`);
  writeFileSync(`${run}/fenced`, "100\n100\n200\n");
  writeFileSync(`${run}/valid`, "1\n");

  const first = connect("c1", "7", "1");
  const [hello, ...rest] = await first.hello();
  assert.match(hello ?? "", /^hello \d+ [0-9a-f-]{36} [0-9a-f]{32}$/);
  assert.equal(rest, ["unit a@1.service", "fenced 2", has, "end"]);
  assert.is(await answer(first, "gate mnt-a\\x20b.mount 3 /mnt/a  b"), "ok");
  assert.is(await answer(first, "gate a@1.service 12"), "ok");
  assert.is(readFileSync(`${run}/placed/a@1.service`, "utf8"), "12\n");

  const second = connect("c1", "7", "2");
  assert.equal((await second.hello()).slice(1), [
    "unit a@1.service",
    "gate a@1.service 12",
    "gate mnt-a\\x20b.mount 3",
    "mount mnt-a\\x20b.mount /mnt/a  b",
    "fenced 2",
    has,
    "end",
  ]);
  assert.is(await answer(second, "ungate a@1.service"), "ok");
  assert.is(await answer(second, "forget mnt-a\\x20b.mount"), "ok");
  assert.not.ok(existsSync(`${run}/placed/a@1.service`) || existsSync(`${run}/mounts/mnt-a\\x20b.mount`));

  // While no lease is valid a fence may be under way, and what it takes away is listed: it still counts as one to come.
  writeFileSync(`${run}/valid`, "");
  assert.ok((await connect("c1", "7", "3").hello()).includes("fenced 0"));
});

test("a prepared session writes nothing, and ends with its input", async () => {
  const session = prepare();
  assert.is(await session.prepared, "prepared");

  session.child.stdin?.end();
  assert.is(await session.next(), "ended");
  assert.equal(readdirSync(run), []);
});

test("a prepared session outlives other registrations, and sees the machine as it is when it registers", async () => {
  const [newer, older, unregistered] = [prepare(), prepare(), prepare()];
  await Promise.all([newer.prepared, older.prepared]);

  const leader = connect("c1", "7", "1");
  await leader.hello();
  assert.is(await answer(leader, "gate a.service 3"), "ok");
  assert.is(await older.ask("c1 6 9"), "refused epoch 7 1");
  assert.is(await unregistered.ask(`renew ${boot()} ${uptimeCs() + 300}`), "refused usage");

  const [, beforeCs] = (await leader.ask("clock")).split(" ");
  const [, readingCs] = (await newer.ask("c1 8 1")).split(" ");
  assert.ok(Number(readingCs) >= Number(beforeCs));
  assert.ok((await newer.hello()).includes("gate a.service 3"));
  assert.is(await leader.next(), "ended");
});

test("a connection that an earlier release has recorded is cut off too", async () => {
  const earlier = connect("c1", "7", "100");
  await earlier.hello();

  const ended = once(earlier.child, "exit");
  copyFileSync(`${run}/conn/latest`, `${run}/conn/123`);
  writeFileSync(`${run}/conn/latest`, "");

  const session = connect("c1", "8", "1");
  await session.hello();
  assert.equal(await ended, [null, "SIGKILL"]);
  assert.equal(readdirSync(`${run}/conn`), ["latest"]);
  assert.is(await answer(session, "clock"), "ok");
});

// systemd stops a login session with the first two signals, and bash 5.1 times a read with the third.
for (const signal of ["TERM", "HUP", "ALRM"]) {
  test(`SIG${signal} leaves no sshd suspended, at a registration or at the end of a session`, async () => {
    const first = connect("c1", "7", "1");
    await first.hello();

    const second = prepare(
      `kill() { builtin kill "$@" && { [ $1 != -STOP ] || builtin kill -${signal} $$; }; }\n`,
    );

    try {
      second.child.stdin?.end("c1 7 2\n");
      for (const { child } of [first, second]) {
        await waitUntil(limitMs, "sshd is killed", () => child.signalCode === "SIGKILL");
      }
    } finally {
      for (const { child } of [first, second]) child.kill("SIGCONT");
    }
  });
}

test("SIGTERM ends a session that has replaced another, together with its sshd", async () => {
  await connect("c1", "7", "1").hello();
  const { child, hello } = connect("c1", "7", "2");
  await hello();
  process.kill(Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8"), 10));
  await waitUntil(limitMs, "sshd is killed", () => child.signalCode === "SIGKILL");
});

test("a snapshot that was asked for on a machine is forgotten there when its restore unit leaves", async () => {
  const session = connect("c1", "8", "1");
  await session.hello();
  mkdirSync(`${run}-restore`);
  writeFileSync(`${run}-restore/a-restore.service`, "1234abcd\n");
  assert.is(await answer(session, "forget a-restore.service"), "ok");
  assert.not.ok(existsSync(`${run}-restore/a-restore.service`));
});

test("the note of a request reaches the next leader, until the unit is forgotten", async () => {
  const first = connect("c1", "1", "1");
  await first.hello();
  assert.is(await answer(first, `request a.service 7 ${"ab".repeat(16)}`), "ok");
  assert.is(await answer(first, "request b.service 8 done"), "ok");
  assert.is(await answer(first, "request c.service 9 later"), "bad");
  assert.is(await answer(first, "forget b.service"), "ok");

  const notes = (await connect("c1", "2", "1").hello()).filter((line) => line.startsWith("request"));
  assert.equal(notes, [`request a.service 7 ${"ab".repeat(16)}`]);
});

test("a renewal is checked against this boot and this clock", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();

  const deadline = uptimeCs() + 300;
  assert.is(await answer(session, `renew ${boot()} ${deadline}`), "ok");
  assert.is(readFileSync(`${run}/deadline`, "utf8"), `${deadline}\n`);
  assert.is(await answer(session, `renew ${boot()} ${uptimeCs() + 100_000}`), "far");
  assert.is(await answer(session, `renew 00000000-0000-0000-0000-000000000000 ${deadline + 1}`), "boot");
  assert.is(readFileSync(`${run}/deadline`, "utf8"), `${deadline}\n`);
  assert.is(await answer(session, `renew ${boot()} 0`), "ok");
  assert.is(readFileSync(`${run}/deadline`, "utf8"), "0\n");
});

test("a renewal gives each delay class its own deadline, after the hold if that is later", async () => {
  const first = connect("c1", "1", "1");
  await first.hello();
  assert.is(await answer(first, "in 30 gate a.service 1"), "bad");
  assert.is(await answer(first, "class 30"), "ok");

  const session = connect("c1", "1", "2");
  assert.ok((await session.hello()).includes("class 30 0 0"));

  const deadline = uptimeCs() + 300;
  const deadlines = () => ["", "/delay-30s"].map((part) => readFileSync(`${run}${part}/deadline`, "utf8"));
  assert.is(await answer(session, `renew ${boot()} ${deadline}`), "ok");
  assert.equal(deadlines(), [`${deadline}\n`, `${deadline} 3000\n`]);
  assert.is(await answer(session, `renew ${boot()} ${deadline} 500 ${deadline + 720_000}`), "ok");
  assert.equal(deadlines(), [`${deadline} 720500\n`, `${deadline} 723000\n`]);
  assert.is(await answer(session, `renew ${boot()} ${deadline} 0 ${deadline + 9_000_000}`), "far");

  // Another cluster counts on 15 minutes at most.
  await connect("c2", "1", "1", "c1").hello();
  for (const text of deadlines()) assert.ok(Number(text) <= uptimeCs() + 90_000, text);
});

test("an endless hold or delay is marked in the deadline, until a renewal without it or an adoption", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();
  assert.is(await answer(session, "class 10000"), "bad");
  assert.is(await answer(session, "class 9999999999"), "ok");

  const deadlines = () =>
    ["", "/delay-9999999999s"].map((part) => readFileSync(`${run}${part}/deadline`, "utf8"));

  for (const [additions, expected] of [
    ["0 999999999900", "1 9999999\n"],
    ["", "1\n"],
    ["999999999900 0", "1 9999999\n"],
  ]) {
    assert.is(await answer(session, `renew ${boot()} 1 ${additions}`), "ok");
    assert.equal(deadlines(), [expected, "1 9999999\n"]);
  }

  assert.is(await answer(session, `renew ${boot()} 1 9999999 0`), "bad");
  await connect("c2", "1", "1", "c1").hello();
  for (const text of deadlines()) assert.ok(Number(text) <= uptimeCs() + 90_000, text);
});

test("a unit has a gate in one delay class only, and leaves nothing behind in another", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();
  await answer(session, "class 5");
  assert.is(await answer(session, "gate mnt-a.mount 3 /mnt/a"), "ok");
  assert.is(await answer(session, "in 5 gate mnt-a.mount 4 /mnt/a"), "bad");
  assert.is(await answer(session, "ungate mnt-a.mount"), "ok");
  assert.is(await answer(session, "in 5 gate mnt-a.mount 4 /mnt/a"), "ok");

  const traces = () =>
    ["placed", "mounts", "delay-5s/placed", "delay-5s/mounts"].filter((part) =>
      existsSync(`${run}/${part}/mnt-a.mount`),
    );

  assert.equal(traces(), ["delay-5s/placed", "delay-5s/mounts"]);
  for (const verb of ["ungate", "forget"]) assert.is(await answer(session, `${verb} mnt-a.mount`), "ok");
  assert.equal(traces(), []);
});

test("whatever else is said is answered by bad, and does nothing", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();

  const lines = [
    "",
    "bogus",
    "renew",
    `renew ${boot()} 1e9`,
    `renew ${boot()} $(id)`,
    `renew ${boot()}`,
    `renew ${boot()} ${"0".repeat(16)}`,
    `renew ${boot()} 1 -1`,
    `renew ${boot()} 1 0 ${"0".repeat(16)}`,
    "gate ../a.service 1",
    "gate a.service",
    "gate a.service -1",
  ];

  const more = [
    "gate a.mount 1 relative",
    "gate a.mount 1 /mnt/*",
    "ungate ..",
    "forget /etc/passwd",
    "* * *",
    "gate a/b.service 1",
  ];

  for (const line of [...lines, ...more]) assert.is(await answer(session, line), "bad", line);
  assert.equal(
    execFileSync("find", [`${run}/placed`, `${run}/mounts`, "-type", "f"], { encoding: "utf8" }),
    "",
  );
});

/** Each name that the script's own check takes for a unit's, and how long it needed for all, without its start. */
function accepted(names: readonly string[]): { units: string[]; cpuMs: number } {
  const check = /^unit\(\) .*$/m.exec(sessionScript)?.[0] ?? "";
  const run = 'TIMEFORMAT=%U; time for name; do unit "$name" && printf "%s\\0" "$name"; done';
  const { stdout, stderr } = spawnSync("bash", ["-c", `${check}\n${run}`, "bash", ...names], {
    encoding: "utf8",
  });

  return { units: stdout.split("\0").slice(0, -1), cpuMs: Number(stderr) * 1_000 };
}

test("a unit's name is any that systemd may have, of 255 characters at most", () => {
  const characters = Array.from({ length: 127 }, (_, code) => String.fromCharCode(code + 1));
  const stems = [
    "",
    "a",
    "a@1",
    "mnt-a\\x20b",
    ".",
    "a.b",
    "a\n",
    "é",
    ...characters,
    ...characters.map((c) => `a${c}b`),
  ];

  const ends = [
    "",
    ".",
    ".service",
    ".automount",
    ".abc",
    ".abcd",
    ".abcdefghij",
    ".Service",
    ".service\n",
    ".service ",
    ".mount.d",
  ];

  const lengths = [244, 245, 246, 247, 248, 249, 250, 251, 255, 256].map((length) => "a".repeat(length));
  const names = [...stems, ...lengths].flatMap((stem) => ends.map((end) => `${stem}${end}`));
  const expected = names.filter(
    (name) => name.length <= 255 && /^[A-Za-z0-9:_.\\@-]+\.[a-z]{4,9}$/.test(name),
  );
  assert.equal(accepted(names).units, expected);
});

test("checking a unit's name takes next to nothing: a renewal may wait behind it", () => {
  const names = Array.from({ length: 1_000 }, (_, number) => `app-hellodb@${number}.service`);
  const { units, cpuMs } = accepted(names);
  assert.equal(units, names);
  assert.ok(cpuMs < 400, `${cpuMs} ms`);
});

test("pipelined lines are answered one by one, in order; a line may come in pieces", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();
  session.child.stdin?.write("clock\nbogus\nclock\ncl");

  const words = [await session.next(), await session.next(), await session.next()].map(
    (line) => line.split(" ")[0],
  );
  assert.equal(words, ["ok", "bad", "ok"]);

  await new Promise((resolve) => setTimeout(resolve, 1_200));
  assert.is(await answer(session, "ock"), "ok");
});

test("a mount that is still mounted is not forgotten", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();
  assert.is(await answer(session, "gate proc.mount 1 /proc"), "ok");
  assert.is(await answer(session, "gate proc.mount 1 /elsewhere"), "bad");
  assert.is(await answer(session, "forget proc.mount"), "bad");
});

test("lower epochs and other clusters are refused; a higher one cuts the connections off, with all below them", async () => {
  const stale = connect("c1", "5", "2");
  await stale.hello();

  for (const [args, why] of [
    [["c1", "5", "2"], "refused epoch 5 2"],
    [["c1", "4", "9"], "refused epoch 5 2"],
    [["c2", "9", "1"], "refused cluster c1"],
    [["c1", "x", "1"], "refused usage"],
    [["c1", "6"], "refused usage"],
  ] as const) {
    assert.is(await connect(...args).next(), why);
  }

  assert.is(await answer(stale, "clock"), "ok");
  process.kill(stale.child.pid ?? 0, "SIGSTOP");

  const ended = once(stale.child, "exit");
  await connect("c1", "6", "1").hello();
  assert.equal(await ended, [null, "SIGKILL"]);
});

test("a cluster that names the one it takes the machine from is let in", async () => {
  await connect("c1", "90", "1").hello();
  assert.is((await connect("c2", "1", "1", "c1").hello()).at(-1), "end");
  assert.is(readFileSync(`${run}/epoch`, "utf8").trim(), "c2 1 1");
  assert.is(await connect("c1", "91", "1").next(), "refused cluster c2");
});

test("a cluster that gave the machine up does not get it back after a reboot, unless it names who has it", async () => {
  const reboot = () => rmSync(`${run}`, { recursive: true });
  await connect("old", "7", "1").hello();
  await connect("new", "2", "1", "old").hello();
  reboot();
  assert.is(await connect("old", "9", "1").next(), "refused cluster new");
  assert.match(await connect("new", "3", "1").next(), /^hello /);

  reboot();
  assert.match(await connect("old", "10", "1", "new").next(), /^hello /);

  reboot();
  assert.is(await connect("new", "4", "1").next(), "refused cluster old");
  assert.match(await connect("old", "11", "1").next(), /^hello /);
});

test("what a unit starts outside its cgroup is noted until its runtime says that it is gone", async () => {
  const bin = `${home}/bin`;
  mkdirSync(bin, { recursive: true });

  const running = (text: string) =>
    writeFileSync(`${bin}/docker`, `#!/bin/sh\necho "$@" >${bin}/asked\n${text}\n`, { mode: 0o755 });

  const path = process.env["PATH"];
  process.env["PATH"] = `${bin}:${path}`;

  const session = connect("c1", "1", "1");
  process.env["PATH"] = path;
  await session.hello();

  for (const bad of [
    "x.service",
    "x.service out",
    "x.service off ?",
    "x.service out docker:a$b",
    "x out ?",
  ]) {
    assert.is(await answer(session, `outside ${bad}`), "bad");
  }

  assert.is(await answer(session, "outside x.service out docker:web"), "ok");
  assert.is(await answer(session, "outside y.service in slice ?"), "ok");
  assert.is(readFileSync(`${run}/outside/x.service`, "utf8"), "out docker:web\n");

  for (const still of ["echo 4711", "exit 1", "sleep 3"]) {
    running(still);
    assert.is(await answer(session, "gone x.service"), "bad");
  }

  assert.is(await answer(session, "gone y.service"), "bad");
  const listed = await connect("c1", "1", "2").hello();
  assert.equal(
    listed.filter((line) => line.startsWith("outside")),
    ["outside x.service", "outside y.service"],
  );

  running("exit 0");
  process.env["PATH"] = `${bin}:${path}`;

  const next = connect("c1", "1", "3");
  process.env["PATH"] = path;
  await next.hello();
  assert.is(await answer(next, "gone x.service killed"), "bad");
  assert.is(await answer(next, "outside w.service in pam=flotilla-test"), "ok");
  assert.is(await answer(next, "gone w.service killed"), "ok");
  assert.is(await answer(next, "gone x.service"), "ok");

  const asked =
    "ps -aq --filter=status=created --filter=status=running --filter=status=paused --filter name=^web$\n";
  assert.is(readFileSync(`${bin}/asked`, "utf8"), asked);
  assert.not(existsSync(`${run}/outside/x.service`));
  assert.is(await answer(next, "gone z.service"), "ok");

  // A fence kills a client that is slow to end. Its machine must be able to return without a reboot.
  assert.is(await answer(next, "outside v.service in docker:web"), "ok");
  running("echo 4711");
  assert.is(await answer(next, "gone v.service killed"), "bad");

  running("exit 0");
  assert.is(await answer(next, "gone v.service killed"), "ok");
  assert.is(await answer(next, "outside unnamed.service in slice"), "ok");
  assert.is(await answer(next, "gone unnamed.service killed"), "bad");
});

test("when somebody deletes the directory, the connection ends by itself", async () => {
  const session = connect("c1", "1", "1");
  await session.hello();

  const ended = once(session.child, "exit");
  rmSync(run, { recursive: true });
  assert.equal(await ended, [null, "SIGKILL"]);
});

for (const title of ["sshd: ops [priv]", "sshd-session: ops [postauth]"]) {
  test(`the monitor "${title}" is recorded as part of the connection`, async () => {
    const session = [sshd, "-c", 'bash -c "$0" flotilla-session; exit 0', script];
    const monitor = spawn("bash", ["-c", '"$@"; exit 0', "monitor", ...session], { argv0: title });
    open.push(monitor);
    await once(monitor.stdout, "data");
    monitor.stdin.write("c1 7 1\n");
    await once(monitor.stdout, "data");

    const recorded = execFileSync("sh", ["-c", 'cat "$0"/conn/*', run], { encoding: "utf8" });
    assert.match(recorded, ` ${monitor.pid}:`);
  });
}

test.run();
