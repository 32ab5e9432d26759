import type { Budget } from "../../../core/machine/ssh/budget.ts";
import { runAsRoot } from "../../../core/machine/ssh/exec.ts";
import { closedByUs } from "../../../core/machine/ssh/lifetime.ts";
import {
  type Connection,
  connectSsh,
  describeTarget,
  type Identity,
  pinnedHostKey,
  type Target,
} from "../../../core/machine/ssh/ssh.ts";
import type { Clock } from "../../../util/clock.ts";
import { type ArtifactStore, openArtifactStore, PIECE_BYTES } from "../scripts/store.ts";

/** The pieces of a file share a connection, which is closed this long after its last use. */
const IDLE_MS = 3_000;
/** Enough to verify or unpack some gigabytes. */
const COMMAND_MS = 900_000;
const SILENCE_MS = 15_000;

interface Shared {
  readonly connection: Promise<Connection>;
  users: number;
  cancelClose(): void;
}

/** Reaches the artifact stores over connections of their own, so that no transfer delays a lease renewal. */
export function createArtifactStores(
  identity: Identity,
  clock: Clock,
  budget: Budget,
): (target: Target) => ArtifactStore {
  const open = new Map<string, Shared>();
  const connect = (target: Target, key: string): Shared => {
    const connection = connectSsh(
      { target, identity, clock, budget, silenceMs: SILENCE_MS },
      pinnedHostKey(target),
    );
    const forget = (): void => void open.delete(key);
    void connection.then(({ life }) => life.onEnd(forget), forget);
    return { connection, users: 0, cancelClose: () => {} };
  };
  return (target) =>
    openArtifactStore(async (argv, stdin) => {
      const key = describeTarget(target);
      const shared = open.get(key) ?? connect(target, key);
      open.set(key, shared);
      shared.cancelClose();
      shared.users++;
      const connection = await shared.connection;
      try {
        return await runAsRoot(connection, argv, { stdin, limitMs: COMMAND_MS, outputBytesMax: PIECE_BYTES });
      } finally {
        if (--shared.users === 0)
          shared.cancelClose = clock.after(IDLE_MS, () => connection.life.end(closedByUs(key)));
      }
    });
}
