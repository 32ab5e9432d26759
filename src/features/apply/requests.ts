// `apply` should learn of a refusal before it has changed anything. This file runs the leader's ordinary checks on
// requests without proposing them. A dry run takes a whole sequence, and applies each request to a copy of the state,
// so that later ones see the effect of earlier ones.

import type { CommandOf } from "../../core/cluster/command.ts";
import type { Desired, UnitRecord } from "../../core/cluster/state.ts";
import { type Outcome, outcomesOf } from "../../core/cluster/units.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { asIf, refuseUnloadable, refuseUnstartable } from "../../core/leader/requests/checks.ts";
import type { GivenUnit } from "../../core/leader/requests/given-unit.ts";
import { divideSubmission } from "../../core/leader/requests/large-submissions.ts";
import { refuseSecondRunsOnRequest } from "../../core/leader/requests/own-files.ts";
import {
  checkedDestroyCommand,
  desireCommand,
  type RequestContext,
  withSidekicks,
} from "../../core/leader/requests/requests.ts";
import { refuseParts, type Submitted, submitUnits } from "../../core/leader/requests/submit.ts";
import { mapInTurns, timedCheck } from "../../core/leader/requests/turns.ts";
import { reasonToLeave } from "../../core/schedule/eviction.ts";
import { createView, type View } from "../../core/schedule/view.ts";
import { orphans } from "../../core/schedule/wanted.ts";
import { isLiveChange } from "../../core/unit/live-change.ts";
import { parseUnit, type Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { isContainer } from "../containers/options.ts";
import { dataDelayFields } from "../datasets/state/delay.ts";
import { planRelease } from "../rollouts/requests.ts";

/** A request that a client intends to make: to submit, roll out or destroy units, or to set their desired state. */
export interface PlannedRequest {
  readonly action: "submit" | "roll" | "destroy" | Desired;
  readonly names: readonly string[];
}

/**
 * Validates requests in order on a copy of the state, assuming that each succeeds on the machines.
 * @throws FlotillaError the error of the first refused request
 */
export async function dryRun(
  { leader: real, expectSpace }: RequestContext,
  given: readonly GivenUnit[],
  requests: readonly PlannedRequest[],
): Promise<readonly Submitted[]> {
  const copy = createCopy(real);
  const { view } = copy;
  const leader: Leader = { ...real, view };
  const definitions = new Map(given.map((unit) => [unit.name, unit]));

  const definitionOf = (name: string): GivenUnit => {
    const unit = definitions.get(name);
    if (unit) return unit;
    throw new FlotillaError("request-invalid", `${name} is to be submitted, but is missing from units`);
  };

  const units: Submitted[] = [];
  let bytes = 0;
  await refuseUnstartable(leader, [], replacedInPlace(view, requests));

  for (const { action, names } of requests) {
    await new Promise(setImmediate);
    if (action === "roll" || action === "submit") await refuseUnstartable(leader, names.map(definitionOf));

    if (action === "destroy") {
      copy.destroy(checkedDestroyCommand(view, names).names);
    } else if (action === "roll") {
      const release = await planRelease(leader, names.map(definitionOf), false);
      await copy.submit(release.submitted);
      units.push(...release.units);
      bytes += release.bytes;
    } else if (action === "submit") {
      const how = { desired: undefined, replace: true };
      const submitted = await submitUnits(leader, names.map(definitionOf), how, async (command, parsed) => {
        const outcomes = outcomesOf(view.state, command);
        bytes += (await divideSubmission(leader, command, parsed)).bytes;
        await copy.submit(parsed, command);
        return outcomes;
      });

      units.push(...submitted);
    } else {
      refuseParts(view, names);
      await refuseSecondRunsOnRequest(leader, names, action);
      const command = await timedCheck(leader, names, () =>
        desireCommand(leader, withSidekicks(view, names, action), action),
      );
      copy.desire(command.names, action);
    }
  }

  if (bytes > 0) expectSpace(bytes);
  return units;
}

/** The containers that stop for a successor on the same machine. If they could not start there, neither can that. */
function replacedInPlace({ catalog }: View, requests: readonly PlannedRequest[]): string[] {
  const namesFor = (wanted: PlannedRequest["action"]) =>
    requests.flatMap(({ action, names }) => (action === wanted ? names : []));

  const destroyed = new Set(namesFor("destroy"));

  const staysInPlace = (name: string): boolean =>
    catalog.globals.has(name) || catalog.group(name).some((peer) => !destroyed.has(peer));

  return namesFor("inactive").filter(
    (name) => destroyed.has(name) && isContainer(catalog.get(name)?.text ?? "") && staysInPlace(name),
  );
}

/** A view whose units and placements can be changed. It shares the rest of the state, which the checks only read. */
function createCopy(leader: Leader) {
  const { state, catalog } = leader.view;
  const [units, placements] = [new Map(state.units), new Map(state.placements)];
  const view = createView(
    { ...state, units, placements },
    (name, ...rest) => catalog.get(name) ?? parseUnit(name, ...rest),
  );

  const destroy = (names: readonly string[]): void => {
    for (const name of names) for (const records of [units, placements]) records.delete(name);
    view.update(names);
  };

  return {
    view,
    destroy,
    submit: async (parsed: readonly Unit[], command?: CommandOf<"submit">): Promise<void> => {
      const delays = new Map(command?.units.map((unit) => [unit.name, dataDelayFields(unit)]));
      await mapInTurns(leader, parsed, (unit) => {
        const { name, text, hash, attachments: files } = unit;
        const known: Pick<UnitRecord, "desired" | "generation"> = units.get(name) ?? {
          desired: "inactive",
          generation: 0,
        };

        units.set(name, {
          ...known,
          name,
          text,
          hash,
          files,
          ...delays.get(name),
        });

        view.catalog.set(unit);
        view.update([name]);
      });

      destroy(orphans(view));
    },
    desire: (names: readonly string[], desired: Desired): void => {
      for (const name of names) {
        const known = units.get(name);
        if (!known) throw new FlotillaError("unit-not-found", `no such unit: ${name}`);

        units.set(name, { ...known, desired });
        if (desired === "inactive") placements.delete(name);
      }

      view.update(names);
    },
  };
}

/** The predicted result of submitting a unit. */
export interface Checked {
  readonly name: string;
  readonly outcome: Outcome;
  /** Why the new definition would move the unit off its machine. */
  readonly leaves?: string;
  /** The new settings take effect without a restart. */
  readonly isLive?: true;
  /** The new files take effect through a reload. */
  readonly isReload?: true;
}

/** Predicts a submission with `replace`, including its errors. Changes nothing. */
export async function checkUnits(leader: Leader, given: readonly GivenUnit[]): Promise<readonly Checked[]> {
  const { view } = leader;
  let checked: readonly Checked[] = [];
  await refuseUnloadable(leader, given);

  await submitUnits(leader, given, { desired: undefined, replace: true }, async (command, units) => {
    const outcomes = outcomesOf(view.state, command);
    const live = await mapInTurns(
      leader,
      units,
      (unit) => isLiveChange(view.catalog.get(unit.name), unit) && unit.name,
    );

    const predict = ({ name, outcome }: Checked): Checked => {
      const machine = view.state.machines.get(view.state.placements.get(name)?.machine ?? "");
      const leaves = outcome === "replaced" && machine ? reasonToLeave(view, name, machine) : undefined;
      return {
        name,
        outcome,
        ...(leaves === undefined ? {} : { leaves }),
        ...(live.includes(name) && { isLive: true }),
        ...(command.reloads?.includes(name) && { isReload: true }),
      };
    };

    checked = await timedCheck(leader, units, () => asIf(view, units, () => outcomes.map(predict)));
    return outcomes;
  });

  const asked = new Set(given.map(({ name }) => name));
  return checked.filter(({ name }) => asked.has(name));
}
