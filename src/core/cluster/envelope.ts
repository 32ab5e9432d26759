import { expectFormat, type Formats, firstFormat, releasedFormat } from "../format.ts";
import { refused } from "./apply-context.ts";
import type { Command, Envelope } from "./command.ts";
import type { Answer, ClusterState } from "./state.ts";

/**
 * The commands that the first release does not have, with their formats. A new field or meaning of a known command needs a new
 * format as well: until that is in force, older members apply the same entries without it.
 */
const formatOf: Partial<Record<Command["kind"], number>> = {
  stay: 4,
  "newest-data": 4,
  storage: 4,
  "member-keys": 5,
  "revoke-member": 5,
  verified: 6,
  "copy-place": 6,
  reboot: 6,
  "cancel-reboots": 6,
  "reboot-turn": 6,
  "reboot-over": 6,
  "reboots-stopped": 6,
  "accept-data-loss": 7,
  "forget-dataset": 7,
  "dataset-paths": 7,
  "replication-keys": 7,
  "data-rewound": 7,
  "data-waiting": 7,
  "data-cleaned": 7,
  "replace-standby": 7,
  "backup-failed": 7,
  maintenance: 8,
  "maintenance-over": 8,
  hold: 8,
  "hold-acknowledged": 8,
  "timer-stamp": 8,
  "replica-seat": 9,
  "replica-elect": 9,
  "replica-choose": 9,
  "replica-promoted": 9,
  "replica-rebuilding": 9,
  "rollout-begin": 10,
  "rollout-advance": 10,
  "replica-progress": 11,
};

/** The format that a member has to understand to apply the command. */
export function neededFormat(command: Command): number {
  if (command.kind === "raise-format") return command.to;
  if ("isLoose" in command || "isSeated" in command) return 9;
  if (hasDelay(command)) return 8;
  if (command.kind === "machine-up" && command.isLeaving) return 8;
  if ("lossy" in command || "acceptsDataLoss" in command) return 7;
  const hasNewField =
    (command.kind === "release" && command.again) ||
    (command.kind === "lose" && command.globals) ||
    (command.kind === "saved" && command.last !== undefined) ||
    (command.kind === "health" && command.isRestarting);
  if (command.kind === "create-token" && command.token.role === "reboot") return 6;
  return hasNewField ? 4 : (formatOf[command.kind] ?? releasedFormat);
}

function hasDelay(command: Command): boolean {
  if (command.kind === "submit") return command.units.some((unit) => unit.hasDataDelay);
  if (command.kind === "place") return command.units.some((unit) => unit.delayS !== undefined);
  return "isPartial" in command || ("lease" in command && command.lease.failoverDelayMs !== undefined);
}

/** Reads a command from the log. Throws "format-unknown" when only another version can apply it. */
export function readEnvelope(text: string, understood?: Formats): Envelope {
  const envelope = JSON.parse(text) as Envelope;
  expectFormat(envelope.format ?? firstFormat, "a log entry", understood);
  return envelope;
}

/** The refusal of a command that some member does not understand yet; undefined: all do. */
export function refuseTooNew({ format }: ClusterState, command: Command): Answer | undefined {
  const needed = neededFormat(command);
  if (command.kind === "raise-format" || needed <= format) return undefined;
  return refused(
    "format-too-low",
    `this operation requires storage format ${needed}, but the cluster uses format ${format} until every member is upgraded`,
  );
}
