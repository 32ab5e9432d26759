// A command is one entry of the log, whose size is limited. The client cannot divide a submission to fit, because it knows
// neither the units that the leader derives nor the files that units inherit.

import { FlotillaError } from "../../../util/error.ts";
import type { CommandOf } from "../../cluster/command.ts";
import { isOnDemand, outcomesOf } from "../../cluster/units.ts";
import { hooksOf } from "../../feature.ts";
import { maxEntryBytes } from "../../raft/proposals.ts";
import type { View } from "../../schedule/view.ts";
import { ownersOfParts, withUsers } from "../../schedule/wanted.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { resultOf } from "../propose.ts";
import { asIf } from "./checks.ts";
import { isChange } from "./given-unit.ts";
import { mapInTurns, timedCheck } from "./turns.ts";

type SubmitCommand = CommandOf<"submit">;

/** Leaves room for the envelope, and for the progress that a rollout adds to a submission. */
const COMMAND_BYTES_MAX = maxEntryBytes - 16 * 1024;

/** A lease renewal waits until all committed entries are applied, so the parts are well below the limit. */
const PART_BYTES = 256 * 1024;
const PART_UNITS = 100;

export const bytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

const inMebibytes = (bytes: number): string => `${Math.ceil((10 * bytes) / 2 ** 20) / 10} MiB`;

/** `change` says what the command does. @throws FlotillaError `proposal-too-large` */
export function refuseOversized(bytes: number, change: string, hint: string): void {
  if (bytes <= COMMAND_BYTES_MAX) return;

  throw new FlotillaError(
    "proposal-too-large",
    `${change} must be recorded at once, and its ${inMebibytes(bytes)} exceed the limit of ${inMebibytes(maxEntryBytes)}`,
    { hint },
  );
}

export const SHRINK_HINT = "change fewer of these units at a time, or ship large files with Artifact=";

export const listBriefly = (names: readonly string[]): string =>
  names.length > 3 ? `${names.slice(0, 3).join(", ")} and ${names.length - 3} more` : names.join(", ");

/** Proposes a submission of `units`, in several entries if necessary, and returns the outcomes. */
export async function proposeSubmission(
  leader: Leader,
  whole: SubmitCommand,
  units: readonly Unit[],
  key: string,
  expectSpace: (bytes: number) => void,
): Promise<unknown> {
  const { propose, clients } = leader;
  const { state } = leader.view;

  // A repeated request may be divided differently, so only the last part is remembered. The others change nothing twice.
  const lastKey = `${key}/last`;
  if (state.answers.has(lastKey)) return outcomesOf(state, whole);

  const { commands, bytes } = await divideSubmission(leader, whole, units);
  if (commands[0] === whole || state.answers.has(key)) return resultOf(await propose(whole, key));

  const outcomes = outcomesOf(state, whole);
  if (outcomes.some(({ outcome }) => outcome === "differs")) return outcomes;

  expectSpace(bytes);
  clients.expectWaiting(key);
  for (const feature of hooksOf("controller")) feature.checkProposal?.(leader, whole, key);

  for (const command of commands) {
    resultOf(await propose(command, command === commands.at(-1) ? lastKey : undefined));
  }

  return outcomes;
}

interface Division {
  /** To be proposed in this order. Only the submission itself, if it fits into one entry. */
  readonly commands: readonly (SubmitCommand | CommandOf<"set-desired">)[];
  readonly bytes: number;
}

/**
 * Divides a submission of `units` that is too large for one entry. Inactive units are stored first, active ones follow group by
 * group, and the last command starts the inactive ones. An interruption therefore starts nothing whose group is incomplete, and
 * the same request completes the work.
 * @throws FlotillaError `proposal-too-large` if units that have to change together do not fit
 */
export async function divideSubmission(
  leader: Leader,
  whole: SubmitCommand,
  units: readonly Unit[],
): Promise<Division> {
  const { view } = leader;
  const sizes = new Map(
    await mapInTurns(leader, whole.units, (unit) => [unit.name, bytesOf(unit) + 1] as const),
  );

  const sizeOf = (names: readonly string[]): number =>
    names.reduce((sum, name) => sum + (sizes.get(name) ?? 0), 0);

  const bytes = bytesOf({ ...whole, units: [] }) + sizeOf([...sizes.keys()]);
  if (bytes <= COMMAND_BYTES_MAX) return { commands: [whole], bytes };

  const changed = new Set(
    (await mapInTurns(leader, units, (unit) => (isChange(view, unit) ? unit.name : []))).flat(),
  );

  const { inactive, active } = await timedCheck(leader, units, () =>
    inseparable(view, whole, units, changed),
  );
  const { desired, ...definitions } = whole;
  const commands: Division["commands"][number][] = [
    ...pack(inactive, sizeOf).map((names) => partOf(view, definitions, names)),
    ...pack(active, sizeOf).map((names) => partOf(view, whole, names)),
  ];

  await mapInTurns(leader, commands, (command) => {
    const names = command.kind === "submit" ? command.units.map(({ name }) => name) : [];
    refuseOversized(bytesOf(command), `the change of ${listBriefly(names)}`, SHRINK_HINT);
  });

  const stated = new Set(active.flat());
  const names = [...sizes.keys()].filter((name) => !stated.has(name) && !isOnDemand(name));
  if (desired !== undefined && names.length > 0) {
    const restarted = new Set(commands.flatMap(({ again }) => again));
    const again = whole.again.filter((name) => !restarted.has(name));
    commands.push({ kind: "set-desired", names, desired, again });
  }

  return { commands, bytes: sizeOf([...changed]) };
}

/**
 * The changed units in sets that must not be divided: an inactive unit with its parts, an active group, and all groups with units
 * that a feature keeps together.
 */
function inseparable(
  view: View,
  whole: SubmitCommand,
  units: readonly Unit[],
  changed: ReadonlySet<string>,
): Record<"inactive" | "active", string[][]> {
  const { state, catalog } = view;
  const owners = ownersOfParts(units);
  const joined = hooksOf("requests").flatMap(({ division }) => division?.inseparable(whole) ?? []);

  const isActive = (name: string): boolean =>
    state.placements.has(name) || (state.units.get(name)?.desired ?? "inactive") !== "inactive";

  const inactive = new Map<string, string[]>();
  const active = new Map<string, string[]>();
  asIf(view, units, () => {
    const groupOf = (name: string): string => catalog.group(name)[0] ?? name;
    const joinedGroups = new Set(joined.map(groupOf));
    for (const name of new Set([...changed, ...joined])) {
      const owner = owners.get(name) ?? name;
      const group = groupOf(owner);
      const [sets, key] = isActive(owner)
        ? [active, joinedGroups.has(group) ? "" : group]
        : [inactive, owner];

      sets.set(key, [...(sets.get(key) ?? []), name]);
    }
  });

  return { inactive: [...inactive.values()], active: [...active.values()] };
}

/** Joins consecutive sets while they fit into one part. */
function pack(sets: readonly string[][], sizeOf: (names: readonly string[]) => number): string[][] {
  const parts: string[][] = [];
  for (const names of sets) {
    const joined = [...(parts.at(-1) ?? []), ...names];
    if (parts.length > 0 && joined.length <= PART_UNITS && sizeOf(joined) <= PART_BYTES) {
      parts.splice(-1, 1, joined);
    } else {
      parts.push(names);
    }
  }

  return parts;
}

function partOf(view: View, { lossy, ...whole }: SubmitCommand, names: readonly string[]): SubmitCommand {
  const own = new Set(names);
  const isOwn = (name: string): boolean => own.has(name);
  let part: SubmitCommand = {
    ...whole,
    units: whole.units.filter(({ name }) => isOwn(name)),
    again: withUsers(view, whole.again.filter(isOwn)),
    // An implicit instance belongs to no part, so it goes with every one.
    wereGlobal: whole.wereGlobal.filter((name) => isOwn(name) || !view.state.units.has(name)),
  };

  for (const { division } of hooksOf("requests")) part = division?.restrict(part, isOwn) ?? part;

  // Consent may concern a unit that is not submitted, so it goes with every part that moves that unit's group.
  return lossy ? { ...part, lossy: lossy.filter((name) => view.catalog.group(name).some(isOwn)) } : part;
}
