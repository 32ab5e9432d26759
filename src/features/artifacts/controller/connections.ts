// An artifact may have gigabytes, and must not share the connection that renews a machine's lease. This file opens a
// second connection to a machine's store when it is needed, limits the work on it, and closes it when it is idle.

import pLimit, { type LimitFunction } from "p-limit";
import type { Budget } from "../../../core/machine/ssh/budget.ts";
import { sessionsMin } from "../../../core/machine/ssh/channel.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import { closedByUs } from "../../../core/machine/ssh/lifetime.ts";
import { asRoot } from "../../../core/machine/ssh/shell.ts";
import {
  type Connection,
  connectSsh,
  describeTarget,
  type Identity,
  pinnedHostKey,
  type Target,
} from "../../../core/machine/ssh/ssh.ts";
import { feedCommand, readCommand } from "../../../core/machine/ssh/stream.ts";
import type { Clock } from "../../../util/clock.ts";
import { type ArtifactStore, openArtifactStore, PIECE_BYTES } from "../scripts/store.ts";

/** All work on the store of a machine shares a connection, which is closed this long after its last use. */
const IDLE_MS = 3_000;

/** Enough to verify or unpack some gigabytes. */
const COMMAND_MS = 900_000;

/** A machine whose disk hangs delays the other machines of an upload for this long. */
const STALL_MS = 120_000;

/** A stream holds its SSH session for long. One session is left for pieces, and one for other commands. */
const STREAMS_MAX = sessionsMin - 2;

interface Shared {
  readonly connection: Promise<Connection>;
  readonly users: Set<Use>;
  readonly inTurn: LimitFunction;
  cancelClose(): void;
}

interface Use {
  readonly connection: Promise<Connection>;
  readonly isStream: boolean;
  end(): void;
}

/** Reaches the artifact stores over connections of their own, so that no transfer delays a lease renewal. */
export function createArtifactStores(
  identity: Identity,
  clock: Clock,
  budget: Budget,
  ttlMs: () => number,
  directory?: string,
): (target: Target) => ArtifactStore {
  const open = new Map<string, Shared>();

  const connect = (target: Target, key: string): Shared => {
    const connection = connectSsh(
      { target, identity, clock, budget, patienceMs: ttlMs() },
      pinnedHostKey(target),
    );

    const forget = (): void => void open.delete(key);
    void connection.then(({ life }) => life.onEnd(forget), forget);
    return { connection, users: new Set(), inTurn: pLimit(1), cancelClose: () => {} };
  };

  const begin = (target: Target, isStream: boolean): Use => {
    const key = describeTarget(target);
    const shared = open.get(key) ?? connect(target, key);
    const { connection, users } = shared;

    // The users have reported a failure to connect.
    const close = (): void =>
      void connection.then(
        ({ life }) => life.end(closedByUs(key)),
        () => {},
      );

    const end = (): void => {
      users.delete(use);
      if (users.size === 0) shared.cancelClose = clock.after(IDLE_MS, close);
    };

    const use = { connection, isStream, end };
    open.set(key, shared);
    shared.cancelClose();
    users.add(use);

    return use;
  };

  const streamsTo = (target: Target): number =>
    [...(open.get(describeTarget(target))?.users ?? [])].filter(({ isStream }) => isStream).length;

  return (target) =>
    openArtifactStore(
      (argv, stdin) =>
        during(begin(target, false), (connection) =>
          runAsRoot(connection, argv, { stdin, limitMs: COMMAND_MS, outputBytesMax: PIECE_BYTES }),
        ),
      directory,
      {
        hasRoom: () => streamsTo(target) < STREAMS_MAX,
        inTurn: (command) => open.get(describeTarget(target))?.inTurn(command) ?? command(),
        feed: (argv, input) =>
          during(begin(target, true), (connection) =>
            feedCommand(connection, asRoot(target.user, argv), input, STALL_MS, COMMAND_MS),
          ),
        read: async function* (argv) {
          const { connection, end } = begin(target, true);
          try {
            return yield* readCommand(await connection, asRoot(target.user, argv), STALL_MS);
          } finally {
            end();
          }
        },
      },
    );
}

const during = <T>({ connection, end }: Use, work: (connection: Connection) => Promise<T>): Promise<T> =>
  connection.then(work).finally(end);
