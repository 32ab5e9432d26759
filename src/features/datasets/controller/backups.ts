import type { Command, CommandOf } from "../../../core/cluster/command.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { agreeOn, createQueue, type Part } from "../../../core/leader/queue.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type DueVerification, decideBackup, decideVerification } from "../decisions/backup.ts";
import { backupRolesOf, verifierOf } from "../decisions/backup-roles.ts";
import type { BackupOperation } from "../scripts/backup-script.ts";
import { snapshotsIn } from "../scripts/snapshots.ts";

declare module "../../../core/leader/context.ts" {
  interface LeaderServices {
    /** Does something with the backups that a unit makes on its machine, over a connection of its own. */
    readonly backup: (
      machine: MachineRecord,
      by: string,
      deed: BackupOperation,
      limitS: number,
    ) => Promise<string>;
  }
}

/** How long the restore and the check may take, in seconds. */
const LIMIT_S = 86_400;
/** Pauses after a verification that has shown nothing, because its machine was away for example. */
const REST_MS = [60_000, 3_600_000] as const;

/** Has the latest snapshot of each unit with BackupVerify= restored and checked, one at a time on a machine. */
function followVerifications(context: LeaderContext): Part {
  const { view, situation, propose } = context;
  const busy = new Set<string>();
  return createQueue<DueVerification>(context, {
    decide: (by) => decideVerification(situation(), by, busy),
    perform: async (by, { unit, machine, attempt }) => {
      const home = view.state.machines.get(machine);
      if (!home) return;
      busy.add(machine);
      try {
        const perform = (deed: BackupOperation) => context.backup(home, by, deed, LIMIT_S);
        const restore = verifierOf(backupRolesOf(view, by));
        const finding = await verifyLatest(perform, attempt, restore).catch(findingOf);
        resultOf(await propose({ kind: "verified", unit, by, machine, ...finding }), unit);
      } finally {
        busy.delete(machine);
      }
    },
    restMs: REST_MS,
  });
}

type Finding = Pick<CommandOf<"verified">, "snapshot" | "problem">;

async function verifyLatest(
  perform: (deed: BackupOperation) => Promise<string>,
  attempt: string,
  restore: string | undefined,
): Promise<Finding> {
  const latest = snapshotsIn(await perform({ do: "list" })).at(-1);
  if (!latest) return { snapshot: null, problem: "the repository has no snapshot" };
  const output = await perform({ do: "verify", snapshot: latest.id, attempt, restore });
  // It is another one if the leader before had it verified.
  return { snapshot: /^snapshot (\w+) is good$/m.exec(output)?.[1] ?? latest.id, problem: null };
}

/** Tells the members what a person's verification of the latest snapshot finds, and passes its result on. */
export async function shareFinding(
  { propose }: Pick<LeaderContext, "propose">,
  about: Pick<CommandOf<"verified">, "unit" | "by" | "machine">,
  snapshot: string,
  verified: Promise<string>,
): Promise<string> {
  const finding = await verified.then(
    () => ({ snapshot, problem: null }),
    // A person may have given it too little time.
    (error) => (isNamed(error, "backup-timeout") ? Promise.reject(error) : findingOf(error)),
  );
  await propose({ kind: "verified", ...about, ...finding });
  return verified;
}

const isNamed = (error: unknown, code: string) => error instanceof FlotillaError && error.code === code;

/**
 * What an error says about a backup. The output of restic and of the unit's own check is left out, because events are for
 * everybody. @throws the error, if it says nothing about the backup
 */
function findingOf(error: unknown): Finding {
  // Many snapshots are forgotten soon, so this one may be gone by the time it is its turn.
  const saysNothing = ["backup-no-snapshot", "backup-interrupted"].some((code) => isNamed(error, code));
  if (!saysNothing && error instanceof FlotillaError && /^(backup|restic)-/.test(error.code))
    return { snapshot: null, problem: error.message };
  throw error;
}

/** Records the runs of backup units, and has their snapshots verified. */
export function followBackups(context: LeaderContext): Part {
  /** The start of the run that was recorded last, by the unit that saves. */
  const counted = new Map<string, number>();
  const { decide, perform } = agreeOn(context, (now, by) => decideBackup(now, by, counted.get(by)));
  const queue = createQueue<Command>(context, {
    decide,
    perform: async (by, command) => {
      await perform(by, command);
      if (command.kind === "saved") counted.set(by, command.startedAt);
    },
  });
  const verifications = followVerifications(context);
  const saverOf = (unit: string) => context.view.state.backups.get(unit)?.by ?? unit;
  return {
    // Decisions about backups are made for the unit that saves, so a change of the saved unit counts for that one.
    look: (units) => {
      const savers = new Set([...units].flatMap((unit) => [unit, saverOf(unit)]));
      for (const part of [queue, verifications]) part.look(savers);
    },
    end: () => {
      for (const part of [queue, verifications]) part.end();
    },
  };
}
