import { refer } from "../../../api/routes/leading.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { plan } from "../../../core/reconcile/plan.ts";
import { pushedFilesOf, type Wanted, wantedOn } from "../../../core/reconcile/wanted.ts";
import { limitConcurrency } from "../../../util/concurrency.ts";
import { describeError } from "../../../util/error.ts";
import { withReplicationKey } from "../../datasets/decisions/replication.ts";
import { findDrift, surveyedUnit } from "../decisions/drift.ts";
import type { SurveyedUnit, UnitSurvey } from "../scripts/unit-survey.ts";
import type { DriftAnswer } from "./drift.ts";

/** Each login costs the leader some 30 ms of CPU. */
const MACHINES_AT_ONCE = 4;

type Survey = (machine: MachineRecord, units: readonly SurveyedUnit[]) => Promise<UnitSurvey>;

/** Looks on every machine for what the cluster has not done there. */
export async function driftIn(
  leader: Leader,
  survey: Survey,
): Promise<Pick<DriftAnswer, "drifts" | "unreached">> {
  const inTurn = limitConcurrency(MACHINES_AT_ONCE);
  const machines = [...leader.view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  const found = await Promise.all(
    machines.map((machine) =>
      inTurn(async () => {
        const isReady = leader.controllers.get(machine.id)?.phase === "ready";
        try {
          if (!isReady)
            throw new Error(leader.controllers.get(machine.id)?.problem ?? "the machine is not connected");
          return { drifts: await driftOn(leader, machine, survey), unreached: [] };
        } catch (error) {
          return { drifts: [], unreached: [{ machine: refer(machine), problem: describeError(error) }] };
        }
      }),
    ),
  );
  return {
    drifts: found.flatMap(({ drifts }) => drifts),
    unreached: found.flatMap(({ unreached }) => unreached),
  };
}

async function driftOn(
  leader: Leader,
  machine: MachineRecord,
  survey: Survey,
): Promise<DriftAnswer["drifts"]> {
  const before = settledOn(leader, machine.id);
  if (before.size === 0) return [];
  const found = await survey(
    machine,
    [...before].map(([name, wanted]) => surveyedUnit(name, wanted)),
  );
  // What the cluster has changed meanwhile is no drift.
  const after = settledOn(leader, machine.id);
  const isSame = (name: string, { generation, text }: Present) =>
    after.get(name)?.generation === generation && after.get(name)?.text === text;
  return [...before].flatMap(([name, wanted]) => {
    if (!isSame(name, wanted)) return [];
    const record = leader.view.state.units.get(name);
    const keyed = record && withReplicationKey(leader.view, record);
    const files = keyed?.files?.filter(({ isSecret }) => isSecret) ?? [];
    const secrets = new Set(pushedFilesOf({ name, files }).map(({ path }) => path));
    return findDrift(name, wanted, found, secrets).map(({ path, pushed, found, ...drift }) => ({
      unit: name,
      machine: refer(machine),
      ...drift,
      ...(path === undefined ? {} : { path }),
      ...(pushed === undefined ? {} : { pushed }),
      ...(found === undefined ? {} : { found }),
    }));
  });
}

type Present = Exclude<Wanted, { kind: "absent" }>;

/** The units on a machine that are where the cluster wants them, as far as the leader knows. */
function settledOn({ view, controllers }: Leader, machine: string): ReadonlyMap<string, Present> {
  const units = controllers.get(machine)?.units;
  const settled = new Map<string, Present>();
  for (const name of units?.units() ?? []) {
    const wanted = wantedOn(view, machine, name);
    const seen = units?.of(name);
    if (wanted.kind === "absent" || seen === undefined || seen.isStarting) continue;
    if (plan(wanted, seen, () => true).steps.length === 0) settled.set(name, wanted);
  }
  return settled;
}

/** Has the leader push files again where others were found. What the machine has of its own stays. */
export function pushAgain({ controllers }: Pick<Leader, "controllers">, drifts: DriftAnswer["drifts"]): void {
  for (const { unit, machine, kind } of drifts) {
    if (kind !== "file" && kind !== "not-loaded") continue;
    const controller = controllers.get(machine.id);
    const { dropIn = "" } = controller?.units?.of(unit) ?? {};
    controller?.units?.note(unit, { dropIn: `${dropIn}# changed on the machine\n` });
    controller?.settle(unit);
  }
}
