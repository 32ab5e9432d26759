import { spawn } from "node:child_process";
import { once } from "node:events";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { unitFile } from "../rig/cluster.ts";
import type { Site } from "./site.ts";

/** A machine whose boot has tripped its rate limit for SSH returns after about a minute. */
const WAIT_MS_MAX = 120_000;

export const say = (line = ""): void => console.log(line);

export const headline = (line: string): void =>
  say(process.stdout.isTTY ? `\n\x1b[1m== ${line}\x1b[0m` : `\n== ${line}`);

export const announcePowerCut = (machine: string, isLeader: boolean): void =>
  headline(`Cutting the power of ${machine}, which runs Redis${isLeader ? " and the leader" : ""}`);

export const announceReturn = (machine: string): void =>
  headline(`${machine} boots and rejoins the cluster; Redis stays where it is`);

/** Runs flotillactl and shows it as on a terminal. */
export async function show({ client }: Pick<Site, "client">, ...args: string[]): Promise<void> {
  say(`$ flotillactl ${args.join(" ").replaceAll(unitFile(""), "units/")}`);
  const [program = "", ...words] = [...client, ...args];
  const child = spawn(program, words, { stdio: ["ignore", "pipe", "pipe"] });

  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => process.stdout.write(chunk));
  }

  const [status, signal] = await once(child, "close");
  if (status !== 0) throw new Error(`flotillactl ${args[0]} exited with ${status ?? signal}`);
}

export async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  const limitAt = systemClock.now() + WAIT_MS_MAX;
  while (!(await isSo())) {
    if (systemClock.now() > limitAt) throw new Error(`gave up waiting until ${what}`);
    await sleep(systemClock, 100);
  }
}
