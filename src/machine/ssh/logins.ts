import { type Clock, systemClock } from "../../clock.ts";
import type { Replica } from "../../cluster/replica.ts";
import { describeError, FlotillaError } from "../../error.ts";
import { sessionNice } from "../../lease/session.ts";
import type { Log } from "../../log.ts";
import { shellScript } from "../../shell-script.ts";
import { runAsRoot } from "./exec.ts";
import { type Connection, connectSsh, pinnedHostKey } from "./ssh.ts";
import type { Identity, Target } from "./target.ts";

/**
 * SSH connections that exist before this member leads. A login costs it some 30 ms of CPU: with a hundred machines that takes
 * longer than a lease lasts. They change nothing until a leader takes them and registers (lease.md, rule 8). Each one that is
 * taken is replaced, because a member may lose its leadership and regain it a moment later.
 */
export interface Logins {
  /** Keeps a login at each of these machines, and at no other. */
  keep(machines: readonly Target[]): void;
  /** Gives a login to the leader; undefined: there is none. */
  take(machine: Target): Connection | undefined;
}

/** Pause between two logins, so that they do not hold up Raft. In milliseconds. */
const PAUSE_MS = 100;
/** Delay before a taken login is replaced: a new leader has other work first. In milliseconds. */
const REPLACE_MS = 1_000;
/** Pause after a failure, because sshd blocks an address that fails too often. In milliseconds. */
const RETRY_MS = 15_000;
/** An unused login needs a sign of life only now and then. In milliseconds. */
const SILENCE_MS = 20_000;

export function createLogins(
  { identity, clock, log }: { readonly identity: Identity; readonly clock: Clock; readonly log: Log },
  connect: typeof connectAhead = connectAhead,
): Logins {
  const wanted = new Map<string, Target>();
  const open = new Map<string, Connection>();
  const failed = new Set<string>();
  let isBusy = false;

  const next = (): void => {
    const key = [...wanted.keys()].find((one) => !open.has(one) && !failed.has(one));
    const target = wanted.get(key ?? "");
    if (isBusy || key === undefined || !target) return;
    isBusy = true;
    void logIn(key, target).finally(() =>
      clock.after(PAUSE_MS, () => {
        isBusy = false;
        next();
      }),
    );
  };
  const logIn = async (key: string, target: Target): Promise<void> => {
    try {
      const connection = await connect(
        { target, identity, clock, silenceMs: SILENCE_MS },
        pinnedHostKey(target),
      );
      if (!wanted.has(key)) return leave(connection);
      open.set(key, connection);
      connection.life.onEnd(() => {
        if (open.get(key) !== connection) return;
        open.delete(key);
        next();
      });
    } catch (error) {
      log("debug", `cannot open a standby SSH connection: ${describeError(error)}`, {
        machine: target.address,
      });
      failed.add(key);
      clock.after(RETRY_MS, () => {
        failed.delete(key);
        next();
      });
    }
  };
  return {
    keep: (machines) => {
      wanted.clear();
      for (const machine of machines) wanted.set(keyOf(machine), machine);
      for (const [key, connection] of [...open]) if (!wanted.has(key)) leave(connection);
      next();
    },
    take: (machine) => {
      const key = keyOf(machine);
      const connection = open.get(key);
      open.delete(key);
      clock.after(REPLACE_MS, next);
      return connection;
    },
  };
}

const leave = ({ life, at }: Connection): void =>
  life.end(new FlotillaError("closed", "the standby SSH connection is no longer needed", { at }));

const keyOf = ({ address, port, user, hostKey }: Target): string => [address, port, user, hostKey].join(" ");

const PRIORITY_MS = 10_000;

/** Gives this connection's sshd, and all that it will start, the priority that a lease needs. */
const goFirst = shellScript("machine/ssh/renice-sshd.sh", { SESSION_NICE: sessionNice }).trimEnd();

/**
 * Connects early, for a later leader: on a busy machine it would be too late to raise the priority only when registering. A
 * machine without renice is used as it is.
 */
export async function connectAhead(...how: Parameters<typeof connectSsh>): Promise<Connection> {
  const connection = await connectSsh(...how);
  await runAsRoot(connection, ["sh", "-c", goFirst], { limitMs: PRIORITY_MS });
  return connection;
}

/** Keeps logins at every machine of the cluster, for when this member leads. */
export function keepLogins(
  identity: Identity,
  { state, onChange }: Pick<Replica, "state" | "onChange">,
  log: Log,
): Logins {
  const logins = createLogins({ identity, clock: systemClock, log });
  const look = () => logins.keep([...state.machines.values()]);
  onChange((changes) => {
    if (changes === "all" || changes.machines.size > 0) look();
  });
  look();
  return logins;
}
