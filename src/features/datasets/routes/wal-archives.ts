import { type Problem, problem } from "../../../api/contract/problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";

/** One problem for each service, even if it has two backup units. */
export function walArchiveProblems(units: readonly UnitView[]): Problem[] {
  const failing = units.filter(({ isWalArchiveFailing }) => isWalArchiveFailing);
  const machines = new Map(failing.map(({ partOf, backupOf, machine }) => [partOf ?? backupOf, machine]));
  return [...machines].map(([unit, machine]) =>
    problem("wal-archive-failing", "has a failing WAL archiver", {
      unit,
      machine: machine ?? undefined,
      detail:
        "backups fail, and pg_wal grows until the disk is full; the server's journal shows the error of archive_command",
    }),
  );
}
