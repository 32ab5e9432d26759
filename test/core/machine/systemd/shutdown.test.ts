import { spawn } from "node:child_process";
import { appendFileSync, chmodSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { Duplex } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import type { Connection } from "../../../../src/core/machine/ssh/ssh.ts";
import { delayShutdown } from "../../../../src/core/machine/systemd/shutdown.ts";
import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { waitUntil } from "../../../tools/rig/process.ts";

// The real script in a local shell, with a bus that stands in for logind's: `bus` is up while the file is there.

const directory = mkdtempSync(`${tmpdir()}/shutdown-`);

const program = (name: string, text: string) => {
  writeFileSync(`${directory}/${name}`, `#!/bin/bash\ncd ${directory}\n${text}`);
  chmodSync(`${directory}/${name}`, 0o755);
};

program(
  "busctl",
  `[ -e bus ] || exit 1
case $* in
  *get-property*) while [ -e slow ]; do sleep 0.02; done; echo "b $(<bus)" ;;
  *) echo listening >&2; echo x >>listened
    while [ -e bus ]; do [ -e signal ] && rm signal && echo '  BOOLEAN true;'; sleep 0.02; done ;;
esac`,
);

program("systemd-inhibit", `[ -e bus ] || exit 1\necho held >>locks\n"\${@: -3}"\necho free >>locks`);

const read = (name: string) => {
  try {
    return readFileSync(`${directory}/${name}`, "utf8");
  } catch {
    return "";
  }
};

function connection(): Connection {
  const exec = (command: string, opened: (error: undefined, channel: Duplex) => void) => {
    const env = { ...process.env, PATH: `${directory}:${process.env.PATH}` };
    const child = spawn("sh", ["-c", command], { env });
    test.after(() => child.kill());

    const channel = Duplex.from({ readable: child.stdout, writable: child.stdin });
    opened(undefined, Object.assign(channel, { stderr: child.stderr }));
  };

  const client = { exec } as unknown as Connection["client"];
  return { client, user: "root", at: "m1", clock: systemClock, life: createLifetime() };
}

test.before.each(() => {
  for (const name of ["bus", "signal", "slow", "listened", "locks"]) {
    rmSync(`${directory}/${name}`, { force: true });
  }
});

test.after(() => rmSync(directory, { recursive: true }));

test("after a restart of the bus a shutdown is heard, and one that began meanwhile, too", async () => {
  writeFileSync(`${directory}/bus`, "false");
  const shutdown = await delayShutdown(connection());
  const heard: boolean[] = [];
  shutdown.onShutdown((isComing) => heard.push(isComing));
  assert.is(await shutdown.isLeaving(), false);

  rmSync(`${directory}/bus`);
  await sleep(systemClock, 100);
  writeFileSync(`${directory}/bus`, "false");
  await waitUntil(5_000, "it listens again", () => read("listened") === "x\nx\n");
  appendFileSync(`${directory}/signal`, "");
  await waitUntil(1_000, "it hears the signal", () => heard.length > 0);
  rmSync(`${directory}/bus`);
  await sleep(systemClock, 100);
  writeFileSync(`${directory}/bus`, "false");
  await waitUntil(5_000, "it hears what has changed meanwhile", () => heard.length > 1);
  assert.equal(heard, [true, false]);
  assert.is(await shutdown.isLeaving(), false);
  assert.is(read("locks"), "held\n");

  shutdown.allowShutdown();
  await waitUntil(1_000, "the lock is given up", () => read("locks") === "held\nfree\n");
});

test("a signal is not undone by an earlier reading of the property that is printed after it", async () => {
  writeFileSync(`${directory}/bus`, "false");
  for (const name of ["slow", "signal"]) writeFileSync(`${directory}/${name}`, "");

  const shutdown = await delayShutdown(connection());
  assert.is(await shutdown.isLeaving(), true);

  rmSync(`${directory}/slow`);

  // The script releases the lock only after it has printed the property.
  shutdown.allowShutdown();
  await waitUntil(5_000, "the lock is given up", () => read("locks") === "held\nfree\n");
  assert.is(await shutdown.isLeaving(), true);
});

test("where no lock was to be had at first there is one later", async () => {
  const shutdown = await delayShutdown(connection());
  assert.is(await shutdown.isLeaving(), false);

  writeFileSync(`${directory}/bus`, "true");
  await waitUntil(5_000, "it holds a lock", () => read("locks") === "held\n");
  await waitUntil(5_000, "it knows of the shutdown", () => shutdown.isLeaving());
  shutdown.allowShutdown();
  await waitUntil(1_000, "the lock is given up", () => read("locks") === "held\nfree\n");
});

test.run();
