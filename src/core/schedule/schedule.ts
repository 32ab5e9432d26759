import type { CommandOf } from "../cluster/command.ts";
import { awaitedMachines } from "../cluster/restored-machines.ts";
import type { ClusterState, MachineRecord, Placement } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import { byMachine, type Refusal, refusals } from "./constraint.ts";
import { delayClassOf, isExclusive, resourcesOf } from "./exclusive.ts";
import { firstAnswer } from "./hooks.ts";
import { rank } from "./ranking.ts";
import { reasonToLeave } from "./reason-to-leave.ts";
import type { View } from "./view.ts";
import { isAssignedTo, isWanted, missingPeer, needsOf, nextMachineOf } from "./wanted.ts";

/** Where a group goes, or why nowhere. */
export type Choice =
  | { readonly kind: "place"; readonly decision: CommandOf<"place"> }
  | { readonly kind: "refused"; readonly refusals: readonly Refusal[] }
  | { readonly kind: "nothing" };

type PlacementRule = (view: View, group: readonly string[], machine: string) => readonly Refusal[];

/**
 * Decides for the group of `name`. Its units that are wanted and not placed go to the machine of the others, or else to the
 * least loaded one that may take them all. The result is deterministic, and placed units never move. `rule` adds
 * reasons against a machine.
 */
export function schedule(view: View, name: string, rule: PlacementRule = () => []): Choice {
  const group = view.catalog.group(name);
  // A name may be wanted although no unit of the cluster has it any more.
  const isUnplaced = (unit: string) => view.state.units.has(unit) && !view.state.placements.has(unit);
  const unplaced = group.filter((unit) => isUnplaced(unit) && isWanted(view, unit));
  if (unplaced.length === 0 || view.catalog.globals.has(name)) return { kind: "nothing" };
  // A unit without its MachineOf= peer does not keep the rest of its group waiting.
  const missing = unplaced.filter((unit) => missingPeer(view, unit) === undefined);
  if (missing.length === 0) return { kind: "refused", refusals: refusalsOfPeers(view, unplaced) };

  const waiting = missing.some((unit) => isExclusive(view.catalog, unit))
    ? refusalsOfRestore(view.state)
    : [];
  if (waiting.length > 0) return { kind: "refused", refusals: waiting };
  const machines = candidates(view, group);
  if ("refusals" in machines) return { kind: "refused", refusals: machines.refusals };
  const found: Refusal[] = [];
  for (const going of [missing, ...veteransIn(view, missing)])
    for (const machine of machines.inOrder) {
      const against = [...refusals(view, going, machine), ...rule(view, group, machine.id)];
      if (against.length === 0)
        return { kind: "place", decision: decide(view, going, machine, machines.reason) };
      if (going === missing) found.push(...against);
    }
  const none = { machine: null, constraint: "machines", message: "no machine is enrolled" };
  return { kind: "refused", refusals: found.length > 0 ? found.sort(byMachine) : [none] };
}

/**
 * Those that ran before, with all that they need, if that is not all of them: a new unit that fits nowhere must not keep
 * the others from being taken over.
 */
function veteransIn(view: View, units: readonly string[]): readonly (readonly string[])[] {
  const isNew = (unit: string) => units.includes(unit) && !view.state.stays.has(unit);
  const veterans = units.filter((unit) => !needsOf(view, unit).some(isNew));
  return veterans.length > 0 && veterans.length < units.length ? [veterans] : [];
}

const refusalsOfPeers = (view: View, units: readonly string[]): Refusal[] =>
  [...new Set(units.flatMap((unit) => missingPeer(view, unit) ?? []))].map((message) => ({
    machine: null,
    constraint: "MachineOf=",
    message,
  }));

type Candidates =
  | { readonly inOrder: readonly MachineRecord[]; readonly reason: string }
  | { readonly refusals: readonly Refusal[] };

function candidates(view: View, group: readonly string[]): Candidates {
  const placed = group.flatMap((unit) => view.state.placements.get(unit) ?? []);
  const homes = new Set(placed.map(({ machine }) => machine));
  const [first] = placed;
  if (!first) return freeCandidates(view, group);
  if (homes.size > 1) {
    const where = placed.map(({ unit, machine }) => `${unit} on machine ${machine}`).join(", ");
    const message = `the group is split across machines: ${where}`;
    return { refusals: [{ machine: null, constraint: "group", message }] };
  }
  const home = view.state.machines.get(first.machine);
  const isLeaving = ({ unit }: Placement, from: MachineRecord) =>
    !isWanted(view, unit) ||
    view.state.moves.has(unit) ||
    (missingPeer(view, unit) ?? reasonToLeave(view, unit, from)) !== undefined;
  if (!home || home.bootId !== first.bootId || placed.some((one) => isLeaving(one, home))) {
    const message = `${first.unit} has not left machine ${first.machine} yet`;
    return { refusals: [{ machine: first.machine, constraint: "takeover", message }] };
  }
  return { inOrder: [home], reason: `with ${first.unit}` };
}

/** First the machine that stood by for the group or is the target of its move, then the others. */
function freeCandidates(view: View, group: readonly string[]): Candidates {
  const heirs = new Set(group.flatMap((unit) => nextMachineOf(view, unit) ?? []));
  const { inOrder, reason } = rank(view, group);
  if (heirs.size === 0) return { inOrder, reason };
  const isHeir = ({ id }: MachineRecord) => heirs.has(id);
  return {
    inOrder: [...inOrder.filter(isHeir), ...inOrder.filter((machine) => !isHeir(machine))],
    reason: group.some((unit) => view.state.moves.has(unit)) ? "planned move" : "prepared for failover",
  };
}

function decide(view: View, units: readonly string[], machine: MachineRecord, reason: string) {
  return {
    kind: "place" as const,
    machine: machine.id,
    bootId: machine.bootId ?? "",
    units: units.map((unit) => {
      const exclusive = isExclusive(view.catalog, unit);
      const delayS = exclusive ? delayClassOf(view, unit) : undefined;
      const resources = resourcesOf(view.catalog, unit);
      return { unit, exclusive, resources, ...(delayS === undefined ? {} : { delayS }) };
    }),
    reason,
    ...(isAssignedTo(view, units, machine.id) && { isSeated: true as const }),
  };
}

/** Why no exclusive unit starts after a restore: one refusal for each machine that is neither adopted nor dead. */
export function refusalsOfRestore(state: ClusterState): Refusal[] {
  return awaitedMachines(state).map((machine) => ({
    machine,
    constraint: "restore",
    message:
      `units of cluster ${state.restored?.from} may still be running on this machine; ` +
      `run flotillactl machine adopt ${machine} or, if the machine is permanently down, flotillactl machine confirm-dead ${machine}`,
  }));
}

/** The refusals of the features that apply only to the placement itself. */
const placementRefusals: PlacementRule = (view, group, machine) =>
  hooksOf("decisions").flatMap((hooks) => hooks.checkPlacement?.(view, group, machine) ?? []);

/** Where the leader places a unit's group now: `schedule`, with the rules that apply only to the placement itself. */
export function choosePlacement(view: View, unit: string): Choice {
  const choice = schedule(view, unit, placementRefusals);
  if (choice.kind !== "place") return choice;
  const names = choice.decision.units.map(({ unit }) => unit);
  const delay = firstAnswer((hooks) => hooks.delayPlacement?.(view, names));
  return delay ? { kind: "refused", refusals: [delay] } : choice;
}

/**
 * Chooses where the exclusive groups of a suspect machine would go. Their files are pushed there early, but without a gate,
 * so that nothing starts before a takeover is proven. Returns the units whose standby machine has changed.
 */
export function updateStandby(view: View, machine: MachineRecord): string[] {
  const placed = [...view.placedOn(machine.id)].filter((unit) => view.state.placements.get(unit)?.exclusive);
  if (machine.status !== "suspect") {
    if (machine.status === "lost") return [];
    return placed.filter((unit) => view.standby.delete(unit));
  }
  const changed: string[] = [];
  for (const name of placed) {
    const group = view.catalog.group(name).filter((unit) => isWanted(view, unit));
    if (group.length === 0 || group.some((unit) => view.standby.has(unit))) continue;
    const heir = failoverTargetOf(view, group, machine);
    if (!heir) continue;
    for (const unit of group) view.standby.set(unit, heir.id);
    changed.push(...group);
  }
  return changed;
}

/** The machine that would take the group if its present one were lost. */
export const failoverTargetOf = (
  view: View,
  group: readonly string[],
  home: MachineRecord,
): MachineRecord | undefined =>
  rank(view, group).inOrder.find(
    (machine) => machine.id !== home.id && refusals(view, group, machine).length === 0,
  );
