// Finds out whether a machine is alive by connecting to its SSH port, without logging in. Even a refusal is a sign of
// life. Members use this before a machine is fenced or confirmed dead, and the leader uses it to notice the end of a
// blackout early.

import { connect, isIP, type Socket } from "node:net";
import { systemClock } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { Budget } from "../ssh/budget.ts";
import { describeTarget, type Target } from "../ssh/ssh.ts";

/** `banner`: the machine's sshd answers · `packet`: its kernel answers, if only to refuse · `silence`: nothing answers. */
export type ReachResult = "banner" | "packet" | "silence";

/** The answers that one member got, by machine id. Machines that it could not try are absent. */
export type ReachReport = Readonly<Record<string, ReachResult>>;

/** When to connect, as shares of the time limit. TCP itself repeats a lost SYN only after a second. */
const ATTEMPTS = [0, 0.25, 0.5];

/** Refused by the machine, or by a firewall in its place. */
const REFUSALS: ReadonlySet<string | undefined> = new Set(["ECONNREFUSED", "ECONNRESET"]);

/** Reported by our own kernel or a router, so no answer of the machine. */
const UNREACHABLE: ReadonlySet<string | undefined> = new Set([
  ...["EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN", "ENETDOWN", "ETIMEDOUT"],
]);

/**
 * Connects to the machine's SSH port without a login, and changes nothing there. Never rejects; undefined: we could not try,
 * without a file descriptor or an address.
 */
export function probeSshPort(
  { address, port }: Pick<Target, "address" | "port">,
  limitMs: number,
): Promise<ReachResult | undefined> {
  return new Promise((resolve) => {
    const sockets: Socket[] = [];
    let isSent = isIP(address) > 0;
    let isConnected = false;

    const finish = (reach: ReachResult | undefined): void => {
      for (const cancel of timers) cancel();
      for (const socket of sockets) socket.destroy();
      resolve(reach);
    };

    const attempt = (): void => {
      if (isConnected) return;

      const socket = connect({ host: address, port });
      sockets.push(socket);

      socket.on("lookup", (error) => {
        isSent ||= !error;
      });

      socket.on("connect", () => {
        isConnected = true;
      });

      socket.on("data", (bytes) => finish(bytes.toString("latin1").startsWith("SSH-") ? "banner" : "packet"));
      socket.on("end", () => finish("packet"));

      socket.on("error", ({ code }: NodeJS.ErrnoException) => {
        if (REFUSALS.has(code)) finish("packet");
        else if (!UNREACHABLE.has(code)) finish(undefined);
      });
    };

    const timers = [
      ...ATTEMPTS.map((share) => systemClock.after(share * limitMs, attempt)),
      // After a delay of this process, timers run before packets are read. What came in time is read first.
      systemClock.after(limitMs, () =>
        setImmediate(() =>
          setImmediate(() => finish(isConnected ? "packet" : isSent ? "silence" : undefined)),
        ),
      ),
    ];
  });
}

const REPEAT_MS = 100;

/** A working path should get one connection, because a firewall may count them. */
const FIRST_REPEAT_MS = 250;

/** An attempt is dropped before TCP repeats it. The first one stays, for very long round trips. */
const PENDING_MAX = 9;

/** While ARP fails, Linux repeats it once a second, and queues the attempts, which would then arrive together. */
const UNRESOLVED_REPEAT_MS = 1_000;

/**
 * Resolves as soon as packets pass between this host and the machine's SSH port, or a login would fail for another reason. TCP
 * doubles its pauses, so whatever is sent during a blackout may be delayed as long again. Rejects with "machine-silent" or "aborted".
 */
export function waitForPort(target: Target, limitMs: number, signal: AbortSignal): Promise<void> {
  const at = describeTarget(target);
  return new Promise((resolve, reject) => {
    const sockets: Socket[] = [];
    let repeatMs = REPEAT_MS;
    let cancelRepeat = (): void => {};

    const finish = (error?: FlotillaError): void => {
      cancelRepeat();
      cancelLimit();
      signal.removeEventListener("abort", abort);
      for (const socket of sockets) socket.destroy();

      if (error) reject(error);
      else resolve();
    };

    const abort = (): void =>
      finish(new FlotillaError("aborted", "the connection attempt was aborted", { at }));

    const cancelLimit = systemClock.after(limitMs, () =>
      finish(new FlotillaError("machine-silent", `the SSH connection timed out after ${limitMs} ms`, { at })),
    );

    // A name is resolved once: look-ups that hang would occupy the threads that also write the Raft log.
    const attempt = (host: string): Socket => {
      const socket = connect({ host, port: target.port }, () => finish());
      socket.on("error", ({ code }: NodeJS.ErrnoException) => {
        if (code === "EHOSTUNREACH") repeatMs = UNRESOLVED_REPEAT_MS;
        if (!UNREACHABLE.has(code)) finish();
      });

      if (sockets.push(socket) > PENDING_MAX) sockets.splice(1, 1)[0]?.destroy();
      return socket;
    };

    const repeat = (host: string, delayMs: number): void => {
      cancelRepeat = systemClock.after(delayMs, () => {
        attempt(host);
        repeat(host, repeatMs);
      });
    };

    if (signal.aborted) return abort();

    signal.addEventListener("abort", abort);
    const first = attempt(target.address);
    if (isIP(target.address)) {
      repeat(target.address, FIRST_REPEAT_MS);
    } else {
      first.once("lookup", (error, address) => error || first.destroyed || repeat(address, FIRST_REPEAT_MS));
    }
  });
}

/** Probes many machines at once. */
export async function probeAllSshPorts(
  machines: readonly (Pick<Target, "address" | "port"> & { readonly id: string })[],
  limitMs: number,
  budget: Budget | undefined,
): Promise<ReachReport> {
  const results = machines.map(async (machine) => {
    const probe = () => probeSshPort(machine, limitMs);
    return [machine.id, await (budget ? budget.probe(machine, probe) : probe())] as const;
  });

  return Object.fromEntries(
    (await Promise.all(results)).flatMap(([id, reach]) => (reach ? [[id, reach]] : [])),
  );
}
