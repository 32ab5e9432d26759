import type { Command } from "../../../../src/core/cluster/command.ts";
import { type Copy, keeping } from "./copies.ts";

/** A copy of the data as it was when its backup ran. */
interface Snapshot extends Copy {
  /** The machine that has it; undefined: it is in a store that all reach. */
  readonly on: string | undefined;
  /** The choice of that machine, as the unit was told that made it. */
  readonly choice: number;
}

/**
 * The snapshots of the service: in a store that all reach or, where its units say BACKUP_COPY=, on the disk of the machine that the
 * members have chosen last.
 */
export function createSnapshots(off: ReadonlySet<string>, full: ReadonlySet<string>) {
  const all: Snapshot[] = [];

  /**
   * The standby that was chosen last with its replacements, and how many snapshots there were then; undefined: none was ever chosen;
   * null: the service has moved there.
   */
  let chosen: { readonly machines: string[]; readonly after: number } | null | undefined;

  /** Where the unit with this source, on this machine, saves to or reads from; undefined: it cannot. */
  const repositoryOf = (machine: string, source: string): Pick<Snapshot, "on" | "choice"> | undefined => {
    if (!isFollowing(source)) return { on: undefined, choice: 0 };

    const choice = choiceIn(source);
    const on = /BACKUP_HOST=[^"]*@(\w+)/.exec(source)?.[1] ?? machine;
    return choice === 0 || off.has(on) ? undefined : { on, choice };
  };

  return {
    all,
    /** The first copy on another machine is the whole, and takes so many times as long. */
    weight: (source: string): number =>
      isFollowing(source) && !all.some(({ choice }) => choice === choiceIn(source)) ? 50 : 1,
    /** False: the unit fails. */
    save: (machine: string, source: string, copy: Copy | undefined): boolean => {
      const repository = repositoryOf(machine, source);
      if (!copy || !repository || full.has(repository.on ?? "")) return false;

      all.push({ ...copy, ...repository });
      return true;
    },
    latest: (machine: string, source: string): Snapshot | undefined => {
      const { on, choice } = repositoryOf(machine, source) ?? { choice: -1 };
      const there = all.filter((one) => one.on === on && one.choice === choice);
      return there.toSorted((a, b) => a.placementNumber - b.placementNumber || a.written - b.written).at(-1);
    },
    applied: (command: Command): void => {
      if (command.kind === "copy-place") chosen = { machines: [command.machine], after: all.length };

      // A replaced standby remains the fallback until its successor has a snapshot.
      if (command.kind === "replace-standby") chosen?.machines.push(command.machine);
      const isThere = command.kind === "newest-data" && command.machine === chosen?.machines.at(-1);
      if (!chosen || !isThere || command.unit !== keeping.unit || command.origin === "stale") return;

      // Older snapshots there may be from an earlier turn as the standby, and do not end the fallback.
      const hasSnapshot = all.slice(chosen.after).at(-1)?.on === command.machine;
      const machines = chosen.machines.filter((machine) => machine !== command.machine);
      chosen = hasSnapshot || machines.length === 0 ? null : { ...chosen, machines };
    },
    /** How much a service that has lost its disk still has to find: with no copy on the chosen machine it waits for its own. */
    saved: (): number => {
      const counting = chosen
        ? all.slice(chosen.after).filter(({ on = "" }) => chosen?.machines.includes(on))
        : all;
      if (chosen === null || (chosen && counting.length === 0)) return Number.POSITIVE_INFINITY;

      return Math.max(0, ...counting.map(({ written }) => written));
    },
  };
}

const choiceIn = (source: string): number => Number(/BACKUP_COPY=(\d+)/.exec(source)?.[1] ?? 0);
const isFollowing = (source: string): boolean => source.includes("\nEnvironment=BACKUP_COPY=\n");
