// Validates what users ask of a replica set. A switchover or a restore becomes an election, and is refused with the
// reason if it cannot succeed safely. The hooks also check new definitions of instances, and refuse to remove a machine
// whose disk the set still needs.

import { resultOf } from "../../core/leader/propose.ts";
import type { RequestHooks, UnitWarning } from "../../core/leader/requests/hooks.ts";
import type { RequestContext } from "../../core/leader/requests/requests.ts";
import { refuseTaken } from "../../core/leader/requests/submit.ts";
import type { View } from "../../core/schedule/view.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { contextOf, listOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { isEligible } from "../artifacts/decisions/delivery.ts";
import { unlistedAmong } from "../containers/scripts/bridges.ts";
import {
  instancesOf,
  primaryUnitOf,
  singleServiceOf,
  templateOfPrimaryUnit,
} from "../datasets/options/replica-set.ts";
import { refuseSharedRepositories } from "../datasets/requests.ts";
import {
  decideReplicaSet,
  hasFormerPrimaryStopped,
  type Request,
  sealedLog,
  slotWarning,
  switchoverTargets,
} from "./decisions/election.ts";
import { whyMachineIsNeeded } from "./decisions/hooks.ts";
import { primaryReport, reachedPlacement, reportOf, type SetSituation } from "./decisions/instances.ts";
import { roleOf } from "./decisions/status.ts";
import { primaryUnitsFor } from "./scripts.ts";
import type { ReplicaSetRecord } from "./state/replica-sets.ts";

/** @throws FlotillaError `replica-set-not-found` */
function recordOf({ set, template }: SetSituation): ReplicaSetRecord {
  if (set) return set;

  throw new FlotillaError("replica-set-not-found", `no such replica set: ${template}`, {
    hint: "a replica set exists once an instance with PrimaryHook= has started",
  });
}

/**
 * Begins the election that `request` returns for a replica set, if any. It does not take turns with other requests, because the
 * checkpoint before a switchover may be slow.
 */
export async function requestElection(
  { leader: { view, replicaSets, propose } }: RequestContext,
  template: string,
  request: (now: SetSituation) => Request | undefined,
  key: string,
): Promise<void> {
  const asked = view.state.answers.has(key) ? undefined : request(replicaSets.situation(template));
  if (asked) resultOf(await propose(await replicaSets.prepareElection(template, asked), key));
}

const refusal = (message: string, hint: string): FlotillaError =>
  new FlotillaError("switchover-refused", `${message}; nothing was changed`, { hint });

/** The election for an operator's switchover; undefined if `to` is the primary already. @throws FlotillaError `switchover-refused` */
export function switchoverRequest(
  now: SetSituation,
  to: string | undefined,
  acceptsLoss: boolean,
): Request | undefined {
  const set = recordOf(now);
  const { template } = now;
  if (to !== undefined && !instancesOf(template).includes(to)) {
    throw refusal(
      `${to} is not an instance of ${template}`,
      `name one of ${instancesOf(template).join(", ")}`,
    );
  }

  if (!primaryReport(now)) {
    if (acceptsLoss && to !== undefined) return forcedRequest(now, set, to);
    const why = decideReplicaSet(now).note ?? "an election is under way";
    throw refusal(`${template} has no primary: ${why}`, "a switchover needs a running primary");
  }

  if (to === set.primary) return undefined;

  const targets = switchoverTargets(now, set);
  const target = to ?? targets[0];
  if (target !== undefined && targets.includes(target)) return { reason: "requested by an operator", target };

  for (const unit of to === undefined ? instancesOf(template) : [to]) {
    const warning = slotWarning(now, unit);
    if (warning) {
      throw refusal(`${unit} has ${warning}`, "wait for the consumer, or drop the slot on the primary");
    }
  }

  const which =
    to === undefined
      ? `${template} has no standby in sync`
      : `${to} is not a standby in sync (${roleOf(now, to)})`;
  throw refusal(which, "run flotillactl list-units --fields unit,role,lag");
}

function forcedRequest(now: SetSituation, set: ReplicaSetRecord, target: string): Request {
  const reason = "an operator accepted the loss of data";
  const role = reportOf(now, target)?.role;
  if (role === undefined || ["empty", "rebuilding", "starting"].includes(role)) {
    throw refusal(
      `${target} has no usable data now (${roleOf(now, target)})`,
      "choose a running instance that has data",
    );
  }

  // Unless both standbys are sealed, a former primary that still runs could acknowledge writes.
  if (set.primary !== null && !reachedPlacement(now, set.primary) && !hasFormerPrimaryStopped(now, set)) {
    throw refusal(
      `${set.primary} may still be running as the primary`,
      `power off its machine, then run flotillactl machine confirm-dead ${set.seats[set.primary]?.machine}`,
    );
  }

  return sealedLog(now, set, target)
    ? { reason, target, acceptsLoss: true }
    : { reason, target, seed: "adopt" };
}

/** The election that replaces the data by a snapshot that was staged on `machine`. */
export function restoreRequest(now: SetSituation, machine: string, snapshot: string): Request {
  const set = recordOf(now);
  const target = instancesOf(now.template).find((unit) => set.seats[unit]?.machine === machine);
  if (target === undefined || !reportOf(now, target)) {
    throw refusal(`${now.template} has no running instance on machine ${machine}`, "run the command again");
  }

  return { reason: `restoring snapshot ${snapshot}`, target, seed: "staged" };
}

/** Checks new definitions of instances, and of the single service that a replica set replaces. */
function checkReplicaSets(view: View, units: readonly Unit[]): void {
  const { state, catalog } = view;
  const exists = (name: string) => state.units.has(name) || units.some((unit) => unit.name === name);
  for (const unit of units) {
    const { name, flotilla, isTemplate } = unit;
    const template =
      flotilla.primary?.template ?? parseUnitName(name).template ?? name.replace(/\.service$/, "@.service");

    if (!flotilla.primary) {
      if (template !== name && (state.replicaSets.has(template) || catalog.get(primaryUnitOf(template)))) {
        throw new FlotillaError(
          "replica-set-exists",
          `${name} could start on the data of the replica set ${template}`,
          {
            at: name,
            hint: `choose another name, or destroy the instances and run flotillactl data forget ${template}`,
          },
        );
      }

      continue;
    }

    if (isTemplate) continue;
    if (exists(singleServiceOf(template))) {
      throw new FlotillaError(
        "replica-set-exists",
        `${singleServiceOf(template)} must be destroyed before ${name} can replace it`,
        {
          at: name,
          hint: `flotillactl destroy ${singleServiceOf(template)} keeps the data, which the replica set then takes over`,
        },
      );
    }

    const derived = primaryUnitsFor(unit);
    refuseTaken(view, derived);
    refuseSharedRepositories(view, derived);
  }
}

/** Refuses to remove a working machine while its replica set could not do without the disk. */
function refuseDiskRemoval(view: View, machine: string): void {
  const why = view.state.machines.get(machine)?.status === "up" && whyMachineIsNeeded(view, machine);
  if (why) {
    throw new FlotillaError("data-loss", why, { hint: "add a machine first, or destroy the instances" });
  }
}

/** The default of the template's `clients` lacks public addresses. One instance reports this for all three. */
function warningsOfAccess(view: View, unit: Unit): UnitWarning[] {
  const { primary } = unit.flotilla;
  if (!primary || unit.name !== instancesOf(primary.template)[0]) return [];

  const denial = listOf(contextOf(unit), "Service", "IPAddressDeny").at(-1);
  if (denial?.value !== "any") return [];

  const machines = [...view.state.machines.values()].filter((machine) => isEligible(view, unit, machine));
  const addresses = machines.map(({ address }) => address);
  const missing = unlistedAmong(unit, addresses);
  const message = `IPAddressAllow= lacks ${missing.join(", ")}, so instances on these machines cannot replicate; add them to the template's clients parameter`;

  return missing.length === 0 ? [] : [{ line: denial.line, message }];
}

export const hooks: RequestHooks = {
  warnings: warningsOfAccess,
  // Before the machines are asked for files: otherwise a single server of that name would be offered an instance's directory.
  checkSubmission: { parsed: ({ leader, units }) => checkReplicaSets(leader.view, units) },
  checkSeparate: (part) => {
    const template = templateOfPrimaryUnit(part);
    if (template === undefined) return;

    throw new FlotillaError(
      "data-part",
      `${part} follows the primary of ${template} and cannot be managed separately`,
      {
        at: part,
        hint: `specify the instances instead: '${template.replace("@.service", "@*")}'`,
      },
    );
  },
  checkRemoval: refuseDiskRemoval,
  adoptStaged: (context, { template, machine, snapshot }, key) =>
    requestElection(context, template, (now) => restoreRequest(now, machine, snapshot), key),
};
