import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { withDeadline } from "../../../core/machine/ssh/lifetime.ts";
import { describeError } from "../../../util/error.ts";
import { poolProblem } from "../routes/pool.ts";

const LIMIT_MS = 5_000;

/**
 * The problems of the pools of these machines, each with its remedy, by machine ID. This only explains another operation, so it
 * neither rejects nor waits long.
 */
export async function describePoolProblems(
  { client, clock }: Pick<Session, "client" | "clock">,
  ids: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const problems = new Map<string, string>();
  if (ids.length === 0) return problems;

  const deadline = { clock, limitMs: LIMIT_MS, what: "listing the machines", at: "the cluster" };
  try {
    for (const machine of (await withDeadline(client.machines(), deadline)).machines) {
      const problem = ids.includes(machine.id) && poolProblem(machine);
      if (problem) problems.set(machine.id, `${problem.summary}: ${problem.detail}`);
    }
  } catch (error) {
    tell(`Warning: cannot check for full pools: ${describeError(error)}`);
  }

  return problems;
}

/** A full pool is no reason to refuse: a local snapshot is restored without copying, and a transfer first deletes old snapshots. */
export async function warnBeforeRestore(
  session: Session,
  { unit, machine }: { readonly unit: string; readonly machine: { readonly id: string } },
): Promise<void> {
  for (const problem of (await describePoolProblems(session, [machine.id])).values()) {
    tell(`Warning: ${unit} may not start after the restore, because ${problem}`);
  }
}
