import type { CommandOf } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import { resultOf } from "../../../core/leader/requests/answer.ts";
import { FlotillaError } from "../../../util/error.ts";
import { type DueVerification, decideVerification } from "../decisions/backup.ts";
import { backupRolesOf, verifierOf } from "../decisions/backup-roles.ts";
import type { BackupDeed } from "../scripts/backup-script.ts";
import { snapshotsIn } from "../scripts/snapshots.ts";

/** How long the restore and the check may take, in seconds. */
const LIMIT_S = 86_400;
/** Pauses after a verification that has shown nothing, because its machine was away for example. */
const REST_MS = [60_000, 3_600_000] as const;

/** Has the latest snapshot of each unit with BackupVerify= restored and checked, one at a time on a machine. */
export function followVerifications(context: LeaderContext): Part {
  const { view, situation, propose } = context;
  const busy = new Set<string>();
  return createQueue<DueVerification>(context, {
    decide: (by) => decideVerification(situation(), by, busy),
    perform: async (by, { unit, machine, attempt }) => {
      const home = view.state.machines.get(machine);
      if (!home) return;
      busy.add(machine);
      try {
        const perform = (deed: BackupDeed) => context.backup(home, by, deed, LIMIT_S);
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
  perform: (deed: BackupDeed) => Promise<string>,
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
