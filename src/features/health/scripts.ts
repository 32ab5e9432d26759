// The questions about a unit's health that the leader asks on the unit's machine, over SSH. `checkHealth` makes one
// check of HealthCheck=; the others list who listens on a port, try a connection, or read a process's activity. A
// question that could not be asked says nothing about the unit, so results tell that apart from a failure.
// controller.ts decides when to ask.

import type { Duplex } from "node:stream";
import type { BindOperation, SharedLimits } from "../../core/machine/link.ts";
import { killedAfter, runScript } from "../../core/machine/script.ts";
import { openTcp } from "../../core/machine/ssh/channel.ts";
import { type CommandResult, runCommand } from "../../core/machine/ssh/exec.ts";
import { withDeadline } from "../../core/machine/ssh/lifetime.ts";
import { asRoot, quote } from "../../core/machine/ssh/shell.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { withSuppliedFiles } from "../../core/reconcile/supplied-files.ts";
import { definitionOn } from "../../core/schedule/view.ts";
import { type Attachment, dropInMode } from "../../core/unit/attachment.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import type { ProcessCounters, UnitActivity } from "./decisions/idle-releases.ts";
import { hasData } from "./decisions/slow-starts.ts";
import type { HealthCheck } from "./options.ts";

/** The result of one check. `unable`: it could not be made, which says nothing about the unit. */
export type CheckResult =
  | { readonly kind: "good" }
  /** `isSilent`: there was no answer in time. `isPaused`: a snapshot had paused the unit's group. */
  | { readonly kind: "bad"; readonly reason: string; readonly isSilent?: true; readonly isPaused?: true }
  | { readonly kind: "unable"; readonly reason: string };

const ANSWER_BYTES_MAX = 4_096;

/** What sshd needs to start a command and to report its end, in milliseconds. */
const COMMAND_GRACE_MS = 1_000;

const PAUSE_QUESTION_MS = 5_000;

/** Makes one check on the machine, within `limitMs`. `pauseLocks` are those of the snapshots that may pause the unit. Never rejects. */
export async function checkHealth(
  connection: Connection,
  check: HealthCheck,
  limitMs: number,
  pauseLocks: readonly string[] = [],
): Promise<CheckResult> {
  const result = await ask(connection, check, limitMs);
  if (result.kind !== "bad" || pauseLocks.length === 0) return result;

  // Only a pause at the end of the check counts, or frequent snapshots would excuse every timeout of a unit that hangs.
  const command = `find ${pauseLocks.map(quote).join(" ")} -newermt '-1 second' ! -newermt '61 seconds' | grep -q .`;
  const answer = await ask(connection, { kind: "exec", command }, PAUSE_QUESTION_MS);
  return answer.kind === "good" ? { ...result, isPaused: true } : result;
}

async function ask(connection: Connection, check: HealthCheck, limitMs: number): Promise<CheckResult> {
  try {
    if (check.kind === "exec") return await runCheck(connection, check.command, limitMs);
    return await askPort(connection, check, limitMs);
  } catch (error) {
    if (connection.life.reason) return { kind: "unable", reason: connection.life.reason.message };

    const reason = describeRefusal(error);
    if (!(error instanceof FlotillaError)) return { kind: "unable", reason };
    if (error.code === "timeout") return { kind: "bad", reason, isSilent: true };

    return { kind: refusalIn(error) === CONNECT_FAILED ? "bad" : "unable", reason };
  }
}

type PortCheck = Exclude<HealthCheck, { kind: "exec" }>;

/** Connections whose sshd forbids forwarding. It logs each refusal, so it is asked only once. */
const withoutForwarding = new WeakSet<Connection>();

async function askPort(connection: Connection, check: PortCheck, limitMs: number): Promise<CheckResult> {
  if (withoutForwarding.has(connection)) return askByCommand(connection, check, limitMs);

  try {
    return await askByForwarding(connection, check, limitMs);
  } catch (error) {
    if (!(error instanceof FlotillaError && refusalIn(error) === PROHIBITED)) throw error;
    withoutForwarding.add(connection);
    return askByCommand(connection, check, limitMs);
  }
}

/** This costs the machine a login shell for each check, so forwarding is preferred. */
async function askByCommand(connection: Connection, check: PortCheck, limitMs: number): Promise<CheckResult> {
  const { port } = check;
  const script = ["bash", "-c", shellScript("features/health/scripts/ask-port.sh"), "bash"];
  const argv = ["timeout", String(limitMs / 1000), ...script, String(port), questionOf(check) ?? ""];

  const { exitCode, bytes, stderr } = await runCommand(connection, argv, {
    limitMs: limitMs + COMMAND_GRACE_MS,
  });
  if (exitCode === 124) {
    return { kind: "bad", reason: `port ${port}: timed out after ${limitMs} ms`, isSilent: true };
  }

  if (exitCode === 3) {
    return { kind: "bad", reason: `cannot open port ${port}: ${stderr.split(": ").at(-1)}` };
  }

  if (exitCode !== 0) {
    const reason = `sshd forbids forwarding (AllowTcpForwarding), and bash cannot check the port: ${stderr}`;
    return { kind: "unable", reason };
  }

  if (check.kind === "tcp") return { kind: "good" };
  return judgeAnswer(check, bytes.toString("latin1")) ?? unanswered(check);
}

async function askByForwarding(
  connection: Connection,
  check: PortCheck,
  limitMs: number,
): Promise<CheckResult> {
  const { clock, at } = connection;
  const opening = openTcp(connection, check.port);
  const asking = opening.then((channel) => connection.life.during(exchange(channel, check)));

  try {
    return await withDeadline(asking, { clock, limitMs, what: `port ${check.port}`, at });
  } finally {
    // Also a channel that opens too late.
    opening.then((channel) => channel.destroy()).catch(() => {});
  }
}

/** Sends the question, and reads until the answer is clear. */
function exchange(channel: Duplex, check: PortCheck): Promise<CheckResult> {
  const question = questionOf(check);
  if (question === undefined) return Promise.resolve({ kind: "good" });

  return new Promise((resolve) => {
    let answer = "";
    const ended = () => resolve(unanswered(check));
    channel.on("end", ended).on("close", ended);

    channel.on("data", (chunk: Buffer) => {
      if (answer.length >= ANSWER_BYTES_MAX) return;

      answer += chunk.toString("latin1");
      const verdict = judgeAnswer(check, answer);
      if (verdict) resolve(verdict);
      else if (answer.length >= ANSWER_BYTES_MAX) resolve(invalidResponse(check));
    });

    channel.write(question);
  });
}

/** The request to send; undefined if a connection is enough. */
export function questionOf(check: PortCheck): string | undefined {
  if (check.kind === "tcp") return undefined;
  if (check.kind === "redis") return check.role ? "ROLE\r\n" : "PING\r\n";
  return `GET ${check.path} HTTP/1.1\r\nHost: 127.0.0.1:${check.port}\r\nUser-Agent: flotilla-health\r\nAccept: */*\r\nConnection: close\r\n\r\n`;
}

/** Evaluates a response; undefined while it is incomplete. A Redis server that requires a password is up. */
export function judgeAnswer(check: PortCheck, answer: string): CheckResult | undefined {
  const end = answer.indexOf("\n");
  if (end < 0) return undefined;

  const line = answer.slice(0, end).trim();
  if (check.kind === "redis" && check.role) return judgeRole(check.role, answer);

  if (check.kind === "redis") {
    if (line === "+PONG" || line.startsWith("-NOAUTH")) return { kind: "good" };

    return line.startsWith("-")
      ? { kind: "bad", reason: `redis: ${line.slice(1, 200)}` }
      : invalidResponse(check);
  }

  const status = Number(/^HTTP\/1\.[01] (\d{3})\b/.exec(line)?.[1]);
  if (Number.isNaN(status)) return invalidResponse(check);
  return status >= 200 && status < 400 ? { kind: "good" } : { kind: "bad", reason: `HTTP ${status}` };
}

/** The answer to ROLE is an array; its first element is a word, `master` or `slave`. */
function judgeRole(wanted: "master" | "replica", answer: string): CheckResult | undefined {
  if (answer.startsWith("-")) {
    return { kind: "bad", reason: `redis: ${answer.split("\r\n")[0]?.slice(1, 200)}` };
  }

  const [array, , word, rest] = answer.split("\r\n");

  // The last line may be incomplete.
  if (rest === undefined) return undefined;
  if (!array?.startsWith("*") || !["master", "slave", "sentinel"].includes(word ?? "")) {
    return { kind: "bad", reason: "the response is not from a Redis server" };
  }

  const role = word === "slave" ? "replica" : word;
  return role === wanted ? { kind: "good" } : { kind: "bad", reason: `the Redis role is ${role}` };
}

const unanswered = ({ port }: PortCheck): CheckResult => ({
  kind: "bad",
  reason: `port ${port} closed the connection without a response`,
});

const invalidResponse = ({ kind, port }: PortCheck): CheckResult => ({
  kind: "bad",
  reason: `port ${port} did not return a valid ${kind} response`,
});

/** The time that container-check.sh needs after a timeout. */
export const CLEANUP_MS = 5_000;

/** The container whose own health check the command runs, if any. */
export const checkedContainer = (command: string): string | undefined =>
  /^(?:\/usr\/bin\/)?podman healthcheck run (\w[\w.-]*)$/.exec(command)?.[1];

/** The script for a command, and its limit. Killing Podman would leave the processes of its check in the container. */
function withCleanup(command: string, limitMs: number): [script: string, limitMs: number] {
  const container = checkedContainer(command);
  if (container === undefined) return [command, limitMs];

  const functions = shellScript("features/health/scripts/container-check.sh", {
    TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
  });
  return [`${functions}check_container ${container} ${Math.ceil(limitMs / 1000)}`, limitMs + CLEANUP_MS];
}

/** A reason reaches events and alerts, so it omits the arguments and variables, which may include a password. */
const nameCommand = (command: string): string =>
  checkedContainer(command) ? command : (/^[\w./-]+(?=\s|$)/.exec(command)?.[0] ?? "the command");

/** `timeout` kills the command on the machine, even if the connection is lost. */
async function runCheck(connection: Connection, command: string, limitMs: number): Promise<CheckResult> {
  const [script, killMs] = withCleanup(command, limitMs);
  const { exitCode } = await runCommand(connection, checkCommand(connection.user, script, killMs), {
    limitMs: killMs + COMMAND_GRACE_MS,
    outputBytesMax: ANSWER_BYTES_MAX,
  });
  if (exitCode === 0) return { kind: "good" };

  const isKilled = exitCode === undefined || exitCode === 137;
  const reason = isKilled ? `timed out after ${limitMs / 1000} s` : `exit status ${exitCode}`;
  return {
    kind: "bad",
    reason: `${nameCommand(command)}: ${reason}`,
    ...(isKilled ? { isSilent: true } : {}),
  };
}

/** The machine discards the output, which could delay renewals of the lease. The check does not get their priority either. */
export const checkCommand = (user: string, command: string, limitMs: number): readonly string[] =>
  asRoot(user, [
    ...killedAfter(limitMs / 1000),
    ...["sh", "-c", `exec >/dev/null 2>&1; renice -n 0 -p $$\n${command}`],
  ]);

/** SD_MESSAGE_UNIT_FAILURE_RESULT of sd-messages.h: PID 1 logs it for each run that failed. */
const failureId = "d9b373ed55a64feb8242e02dbe79a49c";

/** A check that succeeds if the machine's journal has `times` failures of the unit within the last `seconds`. */
export const failuresCheck = (unit: string, times: number, seconds: number): HealthCheck => ({
  kind: "exec",
  command: `test "$(journalctl -q -o cat -n ${times} --since=-${seconds}s MESSAGE_ID=${failureId} ${quote(`UNIT=${unit}`)} | wc -l)" = ${times}`,
});

/** RFC 4254, 5.1: the machine tried to connect to the port and could not. Any other reason concerns sshd itself. */
const CONNECT_FAILED = 2;
const PROHIBITED = 1;

const refusalIn = ({ code, cause }: FlotillaError): unknown =>
  code === "channel-refused" ? (cause as { readonly reason?: unknown } | undefined)?.reason : undefined;

export function describeRefusal(error: unknown): string {
  if (!(error instanceof FlotillaError)) return describeError(error);
  const { cause, message } = error;
  return cause instanceof Error ? `${message}: ${cause.message}` : message;
}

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
async function findListeners(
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

    if (kind === "socket") {
      listeners.push({
        port: Number(first),
        address: second,
        isLoopback: LOOPBACK.test(second),
        holders: [],
      });
    }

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
async function tryPort(connection: Connection, host: string, port: number): Promise<string | undefined> {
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

const ACTIVITY_LIMIT_S = 30;

/** What these units have done so far. Rejects with "activity-unknown", "timeout" or the connection's end. */
async function readActivity(
  connection: Connection,
  units: readonly string[],
): Promise<Map<string, UnitActivity>> {
  const { stdout } = await runScript(connection, {
    shell: "bash",
    text: shellScript("features/health/scripts/activity.sh"),
    // sudo would log the whole script each time.
    isPiped: true,
    args: ["--", ...units],
    limitMs: ACTIVITY_LIMIT_S * 1000,
    failure: { code: "activity-unknown" },
  });

  const activity = new Map<string, UnitActivity>();
  let processes = new Map<string, ProcessCounters>();
  for (const line of stdout.split("\n")) {
    const [kind, name = "", detail = "", ...counters] = line.split(" ");
    const [cpuMs = 0, readBytes = 0, writtenBytes = 0] = counters.map(Number);
    if (kind === "process") {
      processes.set(name, { isBlocked: detail === "D", cpuMs, readBytes, writtenBytes });
    }

    if (kind !== "unit") continue;
    processes = new Map();
    activity.set(name, { logCursor: detail, processes });
  }

  return activity;
}

/** Pauses or resumes the checks that a starting container of a Compose project makes itself: see await_health. */
async function pauseOwnChecks(connection: Connection, unit: string, isPaused: boolean): Promise<void> {
  await runScript(connection, {
    shell: "sh",
    text: isPaused ? '[ ! -e "$1/@late" ] || touch "$1/@paused"' : 'rm -f "$1/@paused"',
    args: [`/run/flotilla-compose/${unit.replace(/\.service$/, "")}`],
    limitMs: ACTIVITY_LIMIT_S * 1000,
    failure: { code: "activity-unknown" },
  });
}

const operations = (bind: BindOperation, { checks }: SharedLimits) => ({
  checkHealth: bind(checkHealth, checks),
  findListeners: bind(findListeners, checks),
  // A firewall makes these hang, which must not delay the health checks.
  tryPort: bind(tryPort, 2),
  readActivity: bind(readActivity, 1),
  pauseOwnChecks: bind(pauseOwnChecks, 1),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

/** It precedes all other drop-ins, so that one on the machine can still set a limit. */
const noStartTimeout: Attachment = {
  kind: "drop-in",
  name: "00-flotilla-start.conf",
  text: "[Service]\nTimeoutStartSec=infinity\n",
  mode: dropInMode,
  isSecret: false,
};

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => {
    const { name } = record;
    if (!definitionOn(view, name, machine)?.hasDefaultTimeout || !hasData(view.catalog, name)) return {};
    return { record: withSuppliedFiles(record, [noStartTimeout], 1) };
  },
};
