import { runScript } from "../../../core/machine/script.ts";
import type { CommandResult } from "../../../core/machine/ssh/exec.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** A process that holds a listening socket. */
export interface Holder {
  readonly pid: number;
  readonly name: string;
  readonly cgroup: string;
  /** It started before the unit's main process. False if the unit has none. */
  readonly isOlder: boolean;
}

export interface Listener {
  readonly port: number;
  /** In the kernel's notation; only for comparisons. */
  readonly address: string;
  readonly isLoopback: boolean;
  /** Empty for a socket of the kernel, such as an NFS server's. */
  readonly holders: Holder[];
}

const LIST_LIMIT_MS = 10_000;
/** TCP repeats a lost SYN after one second. */
const CONNECT_LIMIT_S = 2;
/** 127.0.0.0/8, the same mapped to IPv6, and ::1, in little-endian words. */
const LOOPBACK = /^(?:(?:0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/;

/** The TCP sockets that listen on these ports. Rejects with "port-check-failed", "timeout" or the connection's end. */
export async function findListeners(
  connection: Connection,
  unit: string,
  ports: readonly number[],
): Promise<Listener[]> {
  const result = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/health/scripts/listeners.sh"),
    args: [unit, ...ports.map(String)],
    killAfterS: LIST_LIMIT_MS / 1000,
    limitMs: LIST_LIMIT_MS,
  });
  return parseListeners(outputOf(result));
}

export function parseListeners(output: string): Listener[] {
  const listeners: Listener[] = [];
  let mainStart = 0;
  for (const line of output.split("\n")) {
    const [kind, first, second = "", cgroup = "", ...name] = line.split(" ");
    if (kind === "main") mainStart = Number(first);
    if (kind === "socket")
      listeners.push({
        port: Number(first),
        address: second,
        isLoopback: LOOPBACK.test(second),
        holders: [],
      });
    if (kind !== "holder") continue;
    const isOlder = Number(second) < mainStart;
    listeners.at(-1)?.holders.push({ pid: Number(first), name: name.join(" "), cgroup, isOlder });
  }
  return listeners;
}

/**
 * Connects from the machine to a port. Resolves with the reason if that fails, and rejects if it cannot be tried. A command
 * does it, because sshd may forbid forwarding, and would wait minutes for a port that a firewall hides.
 */
export async function tryPort(
  connection: Connection,
  host: string,
  port: number,
): Promise<string | undefined> {
  const result = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/health/scripts/connect.sh"),
    args: [host, String(port), String(CONNECT_LIMIT_S)],
    asUser: true,
    limitMs: (CONNECT_LIMIT_S + 3) * 1000,
  });
  return /^closed (.*)$/m.exec(outputOf(result))?.[1];
}

function outputOf({ exitCode, stdout, stderr }: CommandResult): string {
  if (exitCode === 0) return stdout;
  throw new FlotillaError("port-check-failed", stderr || `the command ended with status ${exitCode}`);
}
