// Judges whether a unit works with its new definition. A finding is the unit's status on one machine, with a sentence
// for the user.

import type { UnitRecord } from "../../../core/cluster/state.ts";
import { isReloaded } from "../../../core/cluster/unit-requests.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { isUnobserved } from "../../../core/leader/decisions/situation.ts";
import { startingPeer } from "../../../core/leader/decisions/slow-starts.ts";
import { type Checks, statusOn } from "../../../core/leader/decisions/status.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { asIf } from "../../../core/leader/requests/checks.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/fleet-rules.ts";
import { schedule } from "../../../core/schedule/schedule.ts";
import { recordOn, type View } from "../../../core/schedule/view.ts";
import { describeFailedStart, isFailure, statusWith, worstOf } from "../../../core/unit/status.ts";
import { parseUnit, type Unit } from "../../../core/unit/unit.ts";
import { inTermsOf } from "../../containers/decisions/compose/hints.ts";
import type { Finding } from "../decisions/hooks.ts";

/*
 * Two controllers verify new revisions. The verifier accepts or rolls back the running units that one request has changed.
 * A rollout submits one such request for each step, and also watches what the verifier does not: restarts, rollbacks, a global
 * unit on one machine, and the units of earlier steps. Both judge a unit with the functions that follow.
 */

export function findingOn(
  leader: LeaderContext & Checks,
  unit: string,
  machine: string | undefined,
): Finding {
  const { view, controllers } = leader;
  const status = statusOn({ view, machines: controllers }, unit, machine, leader);

  if (isUnobserved({ view, machines: controllers }, machine)) {
    return { ...statusWith("unobserved"), why: `the leader has not observed ${unit} yet` };
  }

  if (status.code === "unreachable") return unreachable(leader, unit, machine ?? "");

  const address = view.state.machines.get(machine ?? "")?.address;
  const { load, active, sub } = controllers.get(machine ?? "")?.units?.of(unit).state ?? {};

  // A rollback would interrupt that process, whose slow start may also be the cause.
  const peer = isFailure(status)
    ? startingPeer({ view, machines: controllers }, leader, unit, machine)
    : undefined;
  if (peer !== undefined) return { ...statusWith("slow-start"), why: `${peer} is still starting` };

  // For systemd, a process that SIGHUP has ended has exited successfully.
  if (status.code === "exited" && isReloaded(recordOn(view.state, unit, machine ?? ""))) {
    const cause = { unit, ...(machine !== undefined && { failedOn: machine }) };
    return { ...statusWith("process-failed"), why: `${unit} exited on ${address} after its reload`, cause };
  }

  const hasExited = status.code === "process-failed" || status.code === "restarting";
  const why = hasExited
    ? `${unit} failed on ${address}: systemd reports load=${load}, active=${active}, sub=${sub}`
    : `${unit} ${inTermsOf(view.catalog.get(unit), describeFailedStart(status, address))}`;

  const failedOn = hasExited || status.code === "step-failed" ? machine : undefined;
  return { ...status, why, cause: { unit, ...(failedOn !== undefined && { failedOn }) } };
}

export const unreachable = ({ view }: LeaderContext, unit: string, machine: string): Finding => ({
  ...statusWith("unreachable"),
  why: `${unit} could not be verified, because ${view.state.machines.get(machine)?.address ?? machine} became unreachable`,
});

/** The status of a unit on each reachable machine that is to run it. `records` are the units that changed with it. */
export function judgeUnit(leader: Leader, record: UnitRecord, records: readonly UnitRecord[]): Finding[] {
  const { name } = record;
  const { placer, view } = leader;
  const { machines, placements } = view.state;

  if (view.catalog.globals.has(name)) {
    const eligible = [...machines.values()].filter((machine) => isGlobalLoadedOn(view, name, machine));
    const all = eligible.map(({ id }) => findingOn(leader, name, id));
    const reached = all.filter(({ code }) => code !== "unreachable");
    return reached.length > 0 ? reached : all;
  }

  const finding = findingOn(leader, name, placements.get(name)?.machine);
  if (finding.code === "start-due") {
    const awaited = newlyAwaited(view, record).map((one) =>
      findingOn(leader, one, placements.get(one)?.machine),
    );
    return [finding, ...awaited.filter(isFailure)];
  }

  if (finding.code !== "unplaced") return [finding];

  const refusals = placer.refusals(name);
  if (!isUnplaceable(refusals) || !wouldFit(view, name, records)) return [finding];

  const lines = refusals.map(({ constraint, message }) => `${constraint}: ${message}`);
  return [
    { ...finding, state: "failed", why: `${name} cannot be placed on any machine: ${lines.join("; ")}` },
  ];
}

/** The units of its group that only the new definition waits for. If one fails, the previous definition can still run. */
function newlyAwaited({ catalog }: View, record: UnitRecord): string[] {
  const group = catalog.group(record.name);

  const afterOf = (unit: Unit | undefined): string[] =>
    unit?.flotilla.after.filter((one) => group.includes(one)) ?? [];

  const present = afterOf(catalog.get(record.name));
  if (present.length === 0) return [];

  const withEarlier = (name: string): string[] => closureOf(name, (one) => afterOf(catalog.get(one)));
  const former = withPreviousDefinition(record).flatMap(afterOf).flatMap(withEarlier);
  return present.flatMap(withEarlier).filter((name) => !former.includes(name));
}

/** Whether a machine would take the unit with its previous definition. If none would, the new one is not the cause. */
const wouldFit = (view: View, name: string, records: readonly UnitRecord[]): boolean =>
  asIf(view, records.flatMap(withPreviousDefinition), () => schedule(view, name).kind === "place");

export const withPreviousDefinition = ({ name, trial }: UnitRecord): Unit[] =>
  trial ? [parseUnit(name, trial.former.text, name, trial.former.files)] : [];

/** A unit that may still run elsewhere is only waiting: it is placed once it is proven to have stopped. */
export const isUnplaceable = (refusals: readonly { readonly constraint: string }[]): boolean =>
  refusals.length > 0 && refusals.every(({ constraint }) => constraint !== "takeover");

/** There are no findings for a global unit that no machine is eligible for. It must not hold anything up. */
export const worstFinding = (findings: readonly Finding[]): Finding =>
  worstOf(findings) ?? { ...statusWith("running"), why: "" };

/**
 * Rejects unless these machines still answer. A unit that has cut its machine off looks ready until the connection times out,
 * which can take longer than its verification.
 */
export async function confirmContact(
  { controllers }: LeaderContext,
  machines: Iterable<string>,
): Promise<void> {
  await Promise.all([...machines].map((machine) => controllers.get(machine)?.link?.states([])));
}
