import "../../../features.ts";
import type { Replica } from "../../../../src/core/cluster/apply.ts";
import type { Command, Envelope } from "../../../../src/core/cluster/command.ts";
import type { ClusterState } from "../../../../src/core/cluster/state.ts";
import { createView } from "../../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { broken, workMax } from "./units.ts";

/** Applies an entry that no member has applied before, and says what it must not have led to. */
export function applyFirst(
  replica: Replica,
  entry: Parameters<Replica["apply"]>[0],
  { epoch, key, command }: Envelope,
): { readonly answer: ReturnType<Replica["apply"]>; readonly wrong: readonly string[] } {
  const kept = keptBroken(command, replica.state);
  const answer = replica.apply(entry);
  if (!answer.ok) return { answer, wrong: [] };

  // What has a key is a person's order: it may be answered as it was before.
  const isLate = key === undefined && epoch !== entry.term;
  const late = isLate ? [`a ${command.kind} of term ${epoch} takes effect in term ${entry.term}`] : [];
  return {
    answer,
    wrong: [...kept, ...late, ...tooMany(command, replica.state), ...torn(command, replica.state)],
  };
}

/** Units whose trial this ends although what they got does not start. */
function keptBroken(command: Command, { units }: ClusterState): string[] {
  if (
    command.kind !== "end-trial" ||
    command.goesBack ||
    command.reason.includes("rollback is not possible")
  ) {
    return [];
  }

  const kept = command.units.filter(({ unit }) => units.get(unit)?.text.includes(broken));
  return kept.map(({ unit }) => `${unit} keeps contents that do not start`);
}

/** Only so many instances are placed on one machine. */
function tooMany(command: Command, { placements }: ClusterState): string[] {
  if (command.kind !== "place") return [];

  const { machine } = command;
  const there = [...placements.values()].filter(
    (one) => one.machine === machine && one.unit.startsWith("work@"),
  );

  return there.length > workMax
    ? [`${there.map(({ unit }) => unit).join(" ")} are all placed on ${machine}`]
    : [];
}

/** Nobody ties units to each other that are on different machines. */
function torn(command: Command, state: ClusterState): string[] {
  if (command.kind !== "submit") return [];

  const { catalog } = createView(state, parseUnit);
  return command.units.flatMap(({ name }) => {
    const homes = new Set(catalog.group(name).flatMap((unit) => state.placements.get(unit)?.machine ?? []));
    return homes.size > 1 ? [`${name} was tied to units on ${[...homes].join(" and ")}`] : [];
  });
}
