// What a launched unit has pulled in leaves a machine with it. Otherwise a global service that adds an address, for
// example, would keep it after its user has moved.
//
// By then the user may be destroyed, and the leader may be another one. So the machine has a note of each loaded unit's
// users. When one of them has left and no other launched unit takes its place, the unit is stopped and the note is cleared.
//
// A unit that ran before its user came, or that stands in for a failed one, is noted as its own user, and so stays.

import { closureOf } from "../schedule/catalog.ts";
import { isGlobalLoadedOn } from "../schedule/fleet-rules.ts";
import { whyReserved } from "../schedule/hooks.ts";
import { implicitInstances } from "../schedule/implicit-instances.ts";
import { definitionOf, pulledInBy, usersOf } from "../schedule/pulled-in.ts";
import type { View } from "../schedule/view.ts";
import { isWanted, stopsBefore } from "../schedule/wanted.ts";
import { isPart } from "../unit/unit.ts";
import { isSupervised } from "./activation.ts";
import type { ObservedUnits } from "./observed-units.ts";
import { isAlive, isRunning, type Step } from "./plan.ts";
import { finalRuns, type Wanted } from "./wanted.ts";

export interface MachineUnits {
  readonly view: View;
  readonly machine: string;
  readonly observed: Pick<ObservedUnits, "of">;
  /** The units that were found to be needed by units of the machine's own. */
  readonly kept?: ReadonlySet<string>;
}

/** A note must fit into one line of the session. */
const USERS_MAX = 16;

/** The next step for an installed unit, or else the units whose end may make one necessary. */
interface UsagePlan {
  readonly step?: Step;
  readonly watched?: readonly string[];
}

/** Units that are unused at the same time stop in the reverse order of After=. `isNew`: the unit has only just been installed. */
export function planUsage(here: MachineUnits, name: string, isNew = false): UsagePlan {
  const own = planUnordered(here, name, isNew);
  const earlier = isStop(own) ? stopsBefore(here.view, name, here.machine) : [];
  const awaited = earlier.find((other) => isStop(planUnordered(here, other)));

  return awaited === undefined ? own : { watched: [awaited] };
}

const isStop = ({ step }: UsagePlan): boolean => step?.do === "stop-unused";

const noteUsers = (users: readonly string[]): Step => ({
  do: "note-users",
  users,
  reason: "the unit's users changed",
});

/** The users that the note of `name` should have; undefined if no launched unit has a use for it. */
function usersToNote(here: MachineUnits, name: string, isNew = false): readonly string[] | undefined {
  if (!followsUsers(here.view, name)) return [];

  const seen = here.observed.of(name);
  if (seen.users?.[0] === name || isFailureHandler(here, name)) return [name];

  const users = launchedUsers(here, name);
  const ranBefore = !isNew && !seen.users?.length && isAlive(seen);
  return users && ranBefore ? [name] : users;
}

const isFailureHandler = (here: MachineUnits, name: string): boolean =>
  usersOf(here.view.catalog, name).some(
    (user) => definitionOf(here.view.catalog, user)?.failureHandlers.includes(name) && staysOn(here, user),
  );

/** The notes to write before `user` starts. Afterwards nothing would tell which of its units were running already. */
export function notesBeforeStart(here: MachineUnits, user: string): (readonly [string, Step])[] {
  return closureOf(user, (unit) => pulledInBy(here.view.catalog, unit)).flatMap((name) => {
    const seen = here.observed.of(name);
    if (seen.text === undefined || !followsUsers(here.view, name)) return [];

    const [noted] = seen.users ?? [];
    const hasEnded = noted === name && !isRunning(seen) && !isFailureHandler(here, name);
    const users = hasEnded ? launchedUsers(here, name) : usersToNote(here, name);

    return users === undefined || users[0] === noted ? [] : [[name, noteUsers(users)] as const];
  });
}

function planUnordered(here: MachineUnits, name: string, isNew = false): UsagePlan {
  const { users: noted = [] } = here.observed.of(name);
  if (noted.length > 0 && !staysOn(here, name)) return {};

  const users = usersToNote(here, name, isNew);
  if (users !== undefined && users.join() !== noted.join()) return { step: noteUsers(users) };

  const departed = noted.filter((user) => !staysOn(here, user) || takesAllDown(here.view, user, noted));
  if (users !== undefined || departed.length === 0 || here.kept?.has(name)) {
    return { watched: noted };
  }

  const awaited =
    departed.find((user) => isRunning(here.observed.of(user))) ?? runningUser(here, name, departed);

  return awaited === undefined
    ? { step: { do: "stop-unused", reason: `it ran only for ${departed.join(", ")}` } }
    : { watched: [awaited] };
}

/** The units that a stopped unit has pulled in, and that run on although no launched unit has a use for them. */
export function leftRunningBy(here: MachineUnits, name: string): string[] {
  const { view, observed } = here;
  const { catalog } = view;
  const stoppedAlong = closureOf(name, (unit) => [...catalog.requirers(unit), ...catalog.components(unit)]);

  return closureOf(name, (unit) => pulledInBy(catalog, unit)).filter(
    (unit) =>
      !stoppedAlong.includes(unit) &&
      isAlive(observed.of(unit)) &&
      followsUsers(view, unit) &&
      launchedUsers(here, unit) === undefined,
  );
}

const isLaunched = (view: View, name: string): boolean =>
  view.state.units.get(name)?.desired === "launched" || whyReserved(view, name) !== undefined;

/** A job ends by itself, a supervised unit stops anyway, and the stop of a slice would reach units of the machine's own. */
function followsUsers(view: View, name: string): boolean {
  const unit = isLaunched(view, name) ? undefined : definitionOf(view.catalog, name);

  return (
    unit !== undefined &&
    !unit.runsOnce &&
    unit.type !== "slice" &&
    !(view.state.units.has(name) && isSupervised(view, name))
  );
}

const awaitsFinalRun = ({ view, machine }: MachineUnits, name: string): boolean =>
  finalRuns()?.pending(view, name, machine) !== undefined;

/** `wantedOn` would be too slow for each member of a large target. Its other reasons to leave count from the release. */
function staysOn(here: MachineUnits, name: string): boolean {
  const { view, machine } = here;
  const { units, machines, placements, moves } = view.state;

  if (!units.has(name)) {
    const { owners = [] } = implicitInstances(view.catalog).get(name) ?? {};
    return owners.some((owner) => units.has(owner) && staysOn(here, owner));
  }

  const record = machines.get(machine);
  if (view.catalog.globals.has(name)) return record !== undefined && isGlobalLoadedOn(view, name, record);

  return (
    placements.get(name)?.machine === machine &&
    isWanted(view, name) &&
    (!moves.has(name) || awaitsFinalRun(here, name))
  );
}

/** Whether `user` is the launched unit of a note, and was stopped by a client that expects the others to follow. */
const takesAllDown = ({ state }: View, user: string, [launched]: readonly string[]): boolean =>
  user === launched && state.units.get(user)?.requests?.["stop-pulled-in"] !== undefined;

/** The nearest launched unit on the machine that pulls in `name`, followed by the units through which it does so. */
function launchedUsers(here: MachineUnits, name: string): string[] | undefined {
  const chains = new Map<string, string[]>([[name, []]]);

  for (const [unit, chain] of chains) {
    for (const user of usersOf(here.view.catalog, unit)) {
      if (chains.has(user) || !staysOn(here, user)) continue;

      const longer = [user, ...chain].slice(0, USERS_MAX);
      if (isLaunched(here.view, user) || awaitsFinalRun(here, user)) return longer;

      chains.set(user, longer);
    }
  }

  return undefined;
}

/** A unit that has to end before `name` stops, because it uses that unit or would stop with it. Jobs thus finish. */
function runningUser(
  { view: { catalog }, observed }: MachineUnits,
  name: string,
  departed: readonly string[],
): string | undefined {
  const isHere = (unit: string): boolean => observed.of(unit).text !== undefined && !departed.includes(unit);

  const reached = (next: (unit: string) => string[]): string[] =>
    closureOf(name, (unit) => next(unit).filter(isHere));

  const dependents = reached((unit) => [...usersOf(catalog, unit), ...catalog.components(unit)]);
  const dependencies = new Set(reached((unit) => [...pulledInBy(catalog, unit), ...catalog.wholes(unit)]));

  return dependents.find((unit) => {
    const seen = observed.of(unit);
    const isWorking = definitionOf(catalog, unit)?.isOneshot && seen.state?.sub === "start";

    // Units that depend on each other stop together.
    const isPulledIn = (seen.users?.[0] ?? unit) !== unit;
    return isRunning(seen) && (isWorking || !isPulledIn || !dependencies.has(unit));
  });
}

/** Whether Flotilla stops a unit that nobody has asked it to stop, because the last unit with a use for it has gone. */
export function stopsUnasked({ view, observed }: MachineUnits, name: string, wanted: Wanted): boolean {
  const record = view.state.units.get(name);
  const { users = [], active } = observed.of(name);

  // An implicit instance has no record. A destroyed unit has none either, but has a placement unless it is global.
  // A job has no noted users, and is activating while it runs, as an alert may be when its failed service is destroyed.
  if (!record) {
    return (
      name.includes("@") && (users.length > 0 || active === "activating") && !view.state.placements.has(name)
    );
  }

  // Storage and generated units are understood to be part of their service.
  return (
    name.endsWith(".service") &&
    !isPart(name) &&
    !isLaunched(view, name) &&
    record.requests?.stop === undefined &&
    (wanted.kind === "loaded" || (!isWanted(view, name) && !view.catalog.globals.has(name)))
  );
}
