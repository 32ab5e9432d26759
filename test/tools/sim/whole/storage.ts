import { attachUnitName, volumePath } from "../../../../src/features/volumes/options.ts";
import type { World } from "./world.ts";

/**
 * Where the volumes are that drivers attach. It remembers who has each, whatever becomes of that machine: one that is
 * rebooted, fenced or lost still has what it did not detach.
 */
export interface Storage {
  owner(volume: string): string | undefined;
  /** Whether a machine has it now. */
  isWithMachine(volume: string): boolean;
  /** False: somebody else has it. */
  attach(volume: string, to: string): boolean;
  /** Takes it from `from`, and from nobody else. `by` asks for it, who may be another machine. */
  detach(volume: string, from: string, by: string): void;
  /** A machine mounts it, by a device that shows up there. */
  mounted(volume: string, on: string): void;
  /** How a call of the driver goes. */
  conduct(): Conduct;
  /** For so long, in milliseconds, calls of the driver often fail, hang, or take long. */
  trouble(forMs: number): void;
  /** Somebody of whom the cluster knows nothing has attached it, and writes. */
  lend(volume: string, to: string): boolean;
  /** He has ended without a word, and is attached for ever. */
  die(outsider: string): void;
  /** A person says of somebody who lives that he is dead; what follows from that is nobody else's fault. */
  lieAbout(outsider: string, isLie: boolean): void;
}

interface Conduct {
  readonly isFailing: boolean;
  readonly hangs: "before" | "after" | undefined;
  readonly ms: number;
}

export function createStorage({
  clock,
  random,
  trace,
  judge,
  isCalm,
  isScripted,
}: Omit<World, "storage" | "sharing">): Storage {
  const owners = new Map<string, string>();

  /** Outsiders who write. */
  const writing = new Set<string>();

  /** That ever attached something. */
  const machines = new Set<string>();
  const liedAbout = new Set<string>();
  let troubledUntilMs = 0;

  const change = (volume: string, owner: string | undefined): void => {
    trace(`volume ${volume} is attached to ${owner ?? "nobody"}`);
    if (owner === undefined) owners.delete(volume);
    else owners.set(volume, owner);
  };

  const storage: Storage = {
    owner: (volume) => owners.get(volume),
    isWithMachine: (volume) => machines.has(owners.get(volume) ?? ""),
    attach: (volume, to) => {
      machines.add(to);

      const owner = owners.get(volume);
      if (owner === undefined) change(volume, to);
      return owner === undefined || owner === to;
    },
    detach: (volume, from, by) => {
      if (owners.get(volume) !== from) return;

      if (by !== from) {
        if (writing.has(from) && !liedAbout.has(from)) {
          judge.object(`${by} takes volume ${volume} from ${from}, who writes to it`);
        }

        judge.taken([attachUnitName(volume), volumePath(volume)], from, by);
      }

      writing.delete(from);
      change(volume, undefined);
    },
    mounted: (volume, on) => {
      const owner = owners.get(volume);
      if (owner !== on) judge.stole(on, `${on} mounts volume ${volume}, which is attached to ${owner}`);
    },
    conduct: () => {
      if (isCalm() || isScripted) return { isFailing: false, hangs: undefined, ms: 100 };

      const isTroubled = clock.now() < troubledUntilMs;
      const chance = random() * (isTroubled ? 1 : 12);
      const hangs = chance < 0.15 ? "before" : chance < 0.3 ? "after" : undefined;
      return { isFailing: chance > 0.3 && chance < 0.5, hangs, ms: isTroubled ? 2_000 : 100 };
    },
    trouble: (forMs) => {
      trace(`the storage is in trouble for ${Math.round(forMs)} ms`);
      troubledUntilMs = clock.now() + forMs;
    },
    lend: (volume, to) => {
      if (owners.has(volume)) return false;

      change(volume, to);
      liedAbout.delete(to);
      writing.add(to);
      return true;
    },
    die: (outsider) => {
      trace(`${outsider} dies`);
      writing.delete(outsider);
    },
    lieAbout: (outsider, isLie) => {
      if (isLie) liedAbout.add(outsider);
      else liedAbout.delete(outsider);
    },
  };

  return storage;
}
