// A failover restores the last snapshot, so later writes remain on the former machine. This file describes those writes
// to the user, with the command that fetches them.

import { callMachine, type Problem, problem } from "../../../api/contract/problem.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { quote } from "../../../core/machine/ssh/shell.ts";
import { describeChanges, describeTime, describeUnsynced } from "../state/events.ts";

export type LostWritesView = NonNullable<UnitView["lostWrites"]>[number];

/** The period is an upper bound: a machine that is only cut off serves until its lease ends. */
export function describeLostWrites({ missingMs, changes, older }: LostWritesView): string {
  if (older && missingMs === 0) return "kept its newest data";
  if (changes?.files) return describeChanges(changes.files, changes.isPartial);
  return `may have lost ${missingMs === null ? "an unknown amount" : `up to ${Math.ceil(missingMs / 1000)} s`} of writes`;
}

export function describeComparison({
  machine,
  isMachineRemoved,
  path,
  changes,
  comparisonProblem,
  missingMs,
  older,
}: LostWritesView): string {
  if (isMachineRemoved) {
    return `the data in ${path} on ${callMachine(machine)} are out of reach until that machine is added again`;
  }

  if (older) return `${callMachine(machine)} has gone back in time, and its older data are in ${path}`;

  const data = `the data on ${callMachine(machine)}`;
  if (changes?.files === 0) {
    return `${data} are equal to the restored snapshot, but ${describeUnsynced(missingMs)}`;
  }

  // The machine may have crashed, so the comparison has missed any writes that had not reached its disk.
  if (changes?.isPartial) {
    return `${data} end on ${describeTime(changes.lastWriteAt)}, but ${describeUnsynced(missingMs)}`;
  }

  if (changes) return `the last write was on ${describeTime(changes.lastWriteAt)}`;

  return comparisonProblem === undefined
    ? `${data} have not been compared yet`
    : `${data} could not be compared (${comparisonProblem})`;
}

/** The command that copies the set-aside data to the operator's computer, or that chooses older data. It cannot reach a removed machine. */
export function recoveryCommand(
  unit: string,
  { machine, isMachineRemoved, path, older }: LostWritesView,
): string | undefined {
  if (isMachineRemoved) {
    return undefined;
  }

  if (older) {
    const move = older.needsMove ? `flotillactl move ${quote(unit)} ${quote(callMachine(machine))} && ` : "";
    return `${move}flotillactl backup restore ${quote(unit)} --snapshot set-aside`;
  }

  const name = unit.replace(/\.service$/, "");
  const words = [`${callMachine(machine)}:${path}`, `${name}:/`, `./${name}-lost`];
  return `flotillactl cp --from ${words.map(quote).join(" ")}`;
}

function describeAccess(unit: string, lost: LostWritesView): string {
  const command = recoveryCommand(unit, lost);
  return command === undefined
    ? describeComparison(lost)
    : `${describeComparison(lost)}; to ${lost.older ? "use them instead" : "read them"}, run ${command}`;
}

export const lostWritesProblems = ({ name: unit, lostWrites = [] }: UnitView): Problem[] =>
  lostWrites.map((lost) =>
    problem(
      "writes-lost",
      `${describeLostWrites(lost)} on ${lost.at.slice(0, 16).replace("T", " at ")} UTC`,
      {
        unit,
        machine: lost.machine,
        since: lost.at,
        detail: describeAccess(unit, lost),
      },
    ),
  );
