import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { skipFileIf } from "../../needs.ts";
import { watchWriters } from "./writers.ts";

skipFileIf(
  existsSync("/proc/uptime") && existsSync("/etc/hostname") ? undefined : "needs /proc and /etc/hostname",
);

const program = `server${process.pid}`;
const directory = mkdtempSync(`${tmpdir()}/flotilla-writers-`);
process.once("exit", () => rmSync(directory, { recursive: true }));
symlinkSync("/bin/sh", `${directory}/${program}`);
const running = new Set<ChildProcess>();

/** A server with a child and a grandchild, like PostgreSQL while its archiver starts a command. */
async function startServer(): Promise<ChildProcess> {
  const server = spawn(`${directory}/${program}`, ["-c", "( (echo; read -r line); : ); :"]);
  running.add(server);
  await once(server.stdout, "data");

  // The watch cannot order events within one tick of the kernel's clock.
  await sleep(20);
  return server;
}

async function stopServer(server: ChildProcess): Promise<void> {
  running.delete(server);
  server.stdin!.end();
  await once(server, "close");
}

test.after.each(async () => {
  for (const server of running) await stopServer(server);
});

test("descendants belong to their server, and a successor is no second writer", async () => {
  const watch = watchWriters(program, () => true);
  for (const count of [1, 2]) {
    const server = await startServer();
    watch.look();
    assert.equal([watch.seen(), watch.overlaps()], [count, 0]);
    await stopServer(server);
  }
});

test("two servers are reported once, with their processes and machines", async () => {
  const reports: string[] = [];
  const watch = watchWriters(
    program,
    () => true,
    (overlap) => reports.push(overlap),
  );

  const servers = [await startServer(), await startServer()];
  watch.look();
  watch.look();
  assert.equal([watch.overlaps(), reports.length], [1, 1]);

  const machine = readFileSync("/etc/hostname", "utf8").trim();
  for (const { pid } of servers) assert.match(reports[0], `${pid} on ${machine}`);
});

test.run();
