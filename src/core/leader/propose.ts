// How the leader's tasks put commands into the Raft log. A command is bound to the leader's term, so that a decision of
// a replaced leader is never applied. This file also turns a refusal into an error for the user.

import { type Clock, sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { neededFormat, refuseTooNew } from "../cluster/apply.ts";
import { type Command, type Envelope, refused } from "../cluster/command.ts";
import type { Answer, ClusterState } from "../cluster/state.ts";
import type { Consensus } from "../raft/consensus.ts";

/** Proposes a command in the leader's term. No member applies it in another term. */
export type Propose = (command: Command, key?: string) => Promise<Answer>;

export function createPropose(
  consensus: Consensus,
  state: ClusterState,
  clock: Clock,
  epoch: number,
): Propose {
  return async (command, key) => {
    // A member that does not understand an entry stops at it.
    const refusal = refuseTooNew(state, command);
    if (refusal) return refusal;

    const format = neededFormat(command);
    const envelope: Envelope = {
      ...(format === undefined ? {} : { format }),
      epoch,
      at: clock.wall(),
      command,
      ...(key === undefined ? {} : { key }),
    };

    const { result } = await consensus.propose(JSON.stringify(envelope));
    return result as Answer;
  };
}

/** Delay before a refused proposal is made again, in milliseconds. */
const RETRY_MS = 200;

/**
 * Retries a proposal until Raft accepts it. This is for commands that nothing else would propose again: Raft refuses proposals
 * during a leadership transfer, and this leader continues if the transfer fails. The command may be stale by then, so either
 * `apply` or `isTrue`, which is called before each attempt, must validate it.
 */
export async function proposeUntilTaken(
  { clock, propose }: { readonly clock: Clock; readonly propose: Propose },
  command: Command,
  isTrue: () => boolean = () => true,
): Promise<Answer> {
  for (;;) {
    if (!isTrue()) return refused("stale-decision", `${command.kind}: the decision is out of date`);

    try {
      return await propose(command);
    } catch (error) {
      if (!(error instanceof FlotillaError) || error.code !== "proposal-refused") throw error;
      await sleep(clock, RETRY_MS);
    }
  }
}

/** The result of a command about `at`. @throws FlotillaError with the code of its refusal */
export function resultOf(answer: Answer, at?: string): unknown {
  if (answer.ok) return answer.value;
  throw new FlotillaError(answer.code, answer.message, { at, hint: hints[answer.code] });
}

/** Hints for users, by the code of a refusal. */
const hints: Readonly<Record<string, string>> = {
  "machine-id-taken":
    "clones of a disk image share a machine ID: generate a new ID (rm /etc/machine-id; systemd-machine-id-setup); if the machine's address changed, correct it in cluster.toml and run flotillactl bootstrap; without that file, first run flotillactl machine confirm-dead, or machine remove if its host key changed too",
  "machine-waits":
    "run flotillactl machine adopt, or flotillactl machine confirm-dead if the machine is powered off",
  "reboots-under-way":
    "flotillactl machine reboot --status shows the progress; --cancel stops after the current machine",
  "rollout-under-way":
    "wait with flotillactl rollout status --wait, or revert it with flotillactl rollout cancel",
  "address-taken": "remove the previous machine with flotillactl machine remove",
};
