import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { poolProblem } from "../routes/pool.ts";

const LIMIT_MS = 5_000;

/**
 * The problems of the pools of these machines, each with its remedy, by machine ID. This only explains another operation, so it
 * neither rejects nor waits long.
 */
export function describePoolProblems(
  { client, clock }: Pick<Session, "client" | "clock">,
  ids: readonly string[],
): Promise<ReadonlyMap<string, string>> {
  const problems = new Map<string, string>();
  const read = async (): Promise<void> => {
    if (ids.length === 0) return;
    for (const machine of (await client.machines()).machines) {
      const problem = ids.includes(machine.id) && poolProblem(machine);
      if (problem) problems.set(machine.id, `${problem.summary}: ${problem.detail}`);
    }
  };
  return new Promise((resolve) => {
    const cancel = clock.after(LIMIT_MS, () => resolve(problems));
    const end = (): void => {
      cancel();
      resolve(problems);
    };
    read().then(end, end);
  });
}

/** A full pool is no reason to refuse: a local snapshot is restored without copying, and a transfer first deletes old snapshots. */
export async function warnBeforeRestore(
  session: Session,
  { unit, machine }: { readonly unit: string; readonly machine: { readonly id: string } },
): Promise<void> {
  for (const problem of (await describePoolProblems(session, [machine.id])).values())
    tell(`Warning: ${unit} may not start after the restore, because ${problem}`);
}
