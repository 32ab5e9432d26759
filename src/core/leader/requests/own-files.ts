// Refuses requests that would double or stop a unit which a machine's owner runs from a file of their own.

import { describeError, FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import type { Desired, MachineRecord } from "../../cluster/state.ts";
import { withDeadline } from "../../machine/ssh/lifetime.ts";
import type { RunningUnit } from "../../machine/systemd/unit-state.ts";
import { ADOPTION_HINT, findOwnRuns, isInTheWay, wouldBeHidden } from "../../reconcile/own-files.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { takesLease } from "../../schedule/exclusive.ts";
import { admitsGroup } from "../../schedule/fleet-rules.ts";
import type { Leader } from "../leader.ts";

/** A machine that has just failed must not hold up the request. */
const LIMIT_MS = 3_000;

/** A stop that is not refused reports success, although it leaves the owner's process alone. A slow machine gets more time. */
const STOP_LIMIT_MS = 20_000;

type OwnRun = RunningUnit & { readonly where: string };

/** Asks every connected machine that runs units. What this misses is caught when the unit is installed, and by `cluster status`. */
async function findRuns(
  { view, controllers, clock, log }: Leader,
  names: readonly string[],
  isAsked: (machine: MachineRecord, name: string) => boolean,
  limitMs = LIMIT_MS,
): Promise<OwnRun[]> {
  const found = [...view.state.machines.values()].map(async (machine) => {
    const { link, units } = controllers.get(machine.id) ?? {};
    if (!link || !units || machine.isWitness) return [];

    const asked = names.filter((name) => isAsked(machine, name));
    const limit = { clock, limitMs, what: "the list of units", at: machine.id };

    const runs = await withDeadline(findOwnRuns(link, units, asked), limit).catch((error) => {
      log("warning", `the machine's own units were not checked: ${describeError(error)}`, {
        machine: machine.id,
      });
      return [];
    });

    return runs.map((run) => ({ ...run, where: callByAddress(machine) }));
  });

  return (await Promise.all(found)).flat();
}

const refusal = ({ name, file, where }: OwnRun, consequence: string): FlotillaError =>
  new FlotillaError("unit-name-reserved", `${name} runs on ${where} from ${file}, ${consequence}`, {
    at: name,
    hint: `nothing was changed; ${ADOPTION_HINT}`,
  });

const takeoverWarning = ({ name, file, where }: OwnRun): string =>
  `${name} already runs on ${where} from ${file}; if it is loaded there, the cluster takes that process over, and stops it like its own`;

/** For each exclusive unit, the IDs of the machines on which a unit of the same name would be a second run. */
export type Competitors = ReadonlyMap<string, readonly string[]>;

/** The exclusive units that would start with `names`. A group that runs under a lease does not run its jobs again. */
export function comingExclusive({ view, controllers }: Leader, names: readonly string[]): Competitors {
  const { state, catalog } = view;

  const isLeased = (name: string): boolean => {
    const { exclusive, machine = "" } = state.placements.get(name) ?? {};
    const seen = controllers.get(machine)?.units?.of(name);
    return exclusive === true && seen?.gate !== undefined && isRunning(seen);
  };

  const isComing = (name: string, group: readonly string[]): boolean =>
    takesLease(view, name) &&
    !isLeased(name) &&
    !(catalog.get(name)?.runsOnce && state.placements.has(name) && group.some(isLeased));

  // An established redis.service that is pinned to one machine must start again, although another machine has a Redis of its own.
  // A new one may be meant to take over from that Redis.
  const machinesFor = (name: string): string[] =>
    [...state.machines.values()]
      .filter((machine) => !state.stays.has(name) || admitsGroup(view, name, machine))
      .map(({ id }) => id);

  const groups = new Set(names.map((name) => catalog.group(name)));
  const coming = [...groups].flatMap((group) => group.filter((name) => isComing(name, group)));
  return new Map(coming.map((name) => [name, machinesFor(name)]));
}

/**
 * Refuses `exclusive` units that would run a second time, and `added` ones that would overwrite the file of a running unit.
 * Resolves with a warning for each added unit that would take over a running process.
 * @throws FlotillaError `unit-name-reserved`
 */
export async function refuseSecondRuns(
  leader: Leader,
  exclusive: Competitors,
  added: readonly string[] = [],
): Promise<ReadonlyMap<string, string>> {
  const names = [...new Set([...exclusive.keys(), ...added])];
  const runs = await findRuns(leader, names, ({ id }, name) => exclusive.get(name)?.includes(id) ?? true);

  for (const run of runs) {
    if (exclusive.has(run.name)) throw refusal(run, "and an exclusive unit must not run twice");
    if (isInTheWay(run)) throw refusal(run, "which the cluster's file would overwrite");
  }

  return new Map(runs.filter(wouldBeHidden).map((run) => [run.name, takeoverWarning(run)]));
}

/** The same for a request to load or launch units. One that lowers their state is never refused. */
export async function refuseSecondRunsOnRequest(
  leader: Leader,
  names: readonly string[],
  desired: Desired,
): Promise<void> {
  const isRaised = (name: string): boolean =>
    desired === "launched" ||
    (desired === "loaded" && leader.view.state.units.get(name)?.desired === "inactive");

  await refuseSecondRuns(leader, comingExclusive(leader, names.filter(isRaised)));
}

/** Refuses to stop or restart units where their process is the owner's. @throws FlotillaError `unit-name-reserved` */
export async function refuseForeignStops(leader: Leader, names: readonly string[]): Promise<void> {
  const isRunningThere = ({ id }: MachineRecord, name: string): boolean => {
    const seen = leader.controllers.get(id)?.units?.of(name);
    return seen?.text !== undefined && isRunning(seen);
  };

  // One machine must not keep a global unit from changing on the others.
  const placed = names.filter((name) => !leader.view.catalog.globals.has(name));

  const [run] = await findRuns(leader, placed, isRunningThere, STOP_LIMIT_MS);
  if (run) throw refusal(run, "and Flotilla does not stop a machine's own unit");
}
