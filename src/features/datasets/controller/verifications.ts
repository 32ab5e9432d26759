// A backup is proven only by restoring it. For services with BackupVerify=, the leader has the latest snapshot restored
// and checked from time to time, and records the result.

import type { CommandOf } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { type DueVerification, decideVerification } from "../decisions/replication.ts";
import { backupRolesOf, verifierOf } from "../decisions/spec.ts";
import { type BackupOperation, snapshotsIn } from "../scripts/backup-commands.ts";

/** How long the restore and the check may take, in seconds. */
const LIMIT_S = 86_400;

/** The delays after an inconclusive verification, for example because its machine was unreachable. */
const BACKOFF_MS = [60_000, 3_600_000] as const;

/** Verifies the latest snapshot of each unit with BackupVerify=, one at a time on each machine. */
export function followVerifications(context: LeaderContext): LeaderComponent {
  const { view, situation, propose } = context;
  const busy = new Set<string>();
  return createQueue<DueVerification>(context, {
    decide: (by) => decideVerification(situation(), by, busy),
    perform: async (by, { unit, machine, attempt }) => {
      const home = view.state.machines.get(machine);
      if (!home) return;

      busy.add(machine);
      try {
        const perform = (operation: BackupOperation) => context.backup(home, by, operation, LIMIT_S);
        const restore = verifierOf(backupRolesOf(view, by));
        const result = await verifyLatest(perform, attempt, restore).catch(failedVerification);
        resultOf(await propose({ kind: "verified", unit, by, machine, ...result }), unit);
      } finally {
        busy.delete(machine);
      }
    },
    backoffMs: BACKOFF_MS,
  });
}

type VerificationResult = Pick<CommandOf<"verified">, "snapshot" | "problem">;

async function verifyLatest(
  perform: (operation: BackupOperation) => Promise<string>,
  attempt: string,
  restore: string | undefined,
): Promise<VerificationResult> {
  const latest = snapshotsIn(await perform({ do: "list" })).findLast(({ isForeign }) => !isForeign);
  if (!latest) return { snapshot: null, problem: "the repository has no snapshot" };

  const output = await perform({ do: "verify", snapshot: latest.id, attempt, restore });

  // The snapshot may differ if the previous leader began this attempt.
  return { snapshot: /^snapshot (\w+) is good$/m.exec(output)?.[1] ?? latest.id, problem: null };
}

/** Records the result of a user's verification of the latest snapshot, and returns `verified`. */
export async function recordVerification(
  { propose }: Pick<LeaderContext, "propose">,
  about: Pick<CommandOf<"verified">, "unit" | "by" | "machine">,
  snapshot: string,
  verified: Promise<string>,
): Promise<string> {
  const result = await verified.then(
    () => ({ snapshot, problem: null }),
    // The user's timeout may have been too short.
    (error) => (hasCode(error, "backup-timeout") ? Promise.reject(error) : failedVerification(error)),
  );

  await propose({ kind: "verified", ...about, ...result });
  return verified;
}

/**
 * Turns an error into a failed verification. The output of restic and of the check is omitted, because every user can read
 * events. @throws the error, if it is inconclusive
 */
function failedVerification(error: unknown): VerificationResult {
  // The snapshot may have expired before its verification began.
  const isInconclusive = hasCode(error, "backup-no-snapshot", "backup-interrupted");
  if (!isInconclusive && error instanceof FlotillaError && /^(backup|restic)-/.test(error.code)) {
    return { snapshot: null, problem: error.message };
  }

  throw error;
}
