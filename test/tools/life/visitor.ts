// Writes to every service and reads from it, in rounds. The visits run on the machines, so that they also reach a service
// behind a partition, as the clients on its side would.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import type { Machine } from "../rig/rig.ts";
import type { Answer } from "./judge.ts";

const SCRIPT = readFileSync(new URL("visit.sh", import.meta.url), "utf8");
const PAUSE_MS = 1_500;

export interface Server {
  readonly program: "redis" | "postgresql";
  readonly port: number;
  /** The visitor appends to this. */
  readonly answers: Answer[];
}

export interface Visitor {
  /** Waits for the end of a round that has not begun yet, and returns its number. */
  nextRound(): Promise<number>;
  stop(): Promise<void>;
}

export function startVisitor(machines: readonly Machine[], currentServers: () => readonly Server[]): Visitor {
  const waiting: ((round: number) => void)[] = [];
  let isStopped = false;

  async function visit(machine: Machine, round: number, servers: readonly Server[]): Promise<void> {
    const written = `${round}${machine.name}`;
    const targets = servers.map(({ program, port }) => `${program}:${port}`);
    let output: string;

    try {
      output = await machine.exec("bash", "-c", SCRIPT, "visit", written, ...targets);
    } catch {
      // The machine is off. Its services count as down, which the judge must then accept.
      return;
    }

    for (const [port, ...read] of output.split("\n").map((line) => line.split(" "))) {
      const server = servers.find((one) => String(one.port) === port);
      server?.answers.push({ machine: machine.name, round, atMs: Date.now(), written, read });
    }
  }

  async function run(): Promise<void> {
    for (let round = 1; !isStopped; round++) {
      const [listeners, servers] = [waiting.splice(0), currentServers()];
      await Promise.all(machines.map((machine) => visit(machine, round, servers)));
      for (const listener of listeners) listener(round);
      await sleep(PAUSE_MS);
    }
  }

  const running = run();
  return {
    nextRound: () => new Promise((resolve) => waiting.push(resolve)),
    stop: () => {
      isStopped = true;
      return running;
    },
  };
}
