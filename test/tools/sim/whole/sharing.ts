import { type Directory, directory } from "../../../features/volumes/scripts/directory.ts";
import type { World } from "./world.ts";

/** What every machine should have there is the NAS. */
export const sharedPath = "/srv/share";

/** The path that mounts bind: a machine has the NAS there, or a directory of its own below it, or nothing. */
export interface Sharing {
  readonly path: string;
  at(machine: string): Directory | undefined;
  /** Whether a machine has a file or directory. */
  has(machine: string, path: string): boolean;
  /** As systemd binds it: it makes what is missing. */
  bind(machine: string): Directory;
  /** A unit runs on it: what it writes is there from now on, and nowhere else. */
  used(unit: string, machine: string, found: Directory): void;
  /** The NAS is mounted on a machine, or is not. */
  change(machine: string, to: "nas" | "own" | "nothing"): void;
}

export function createSharing({ judge, trace }: Pick<World, "judge" | "trace">, path = sharedPath): Sharing {
  const nas = directory();

  // Nobody has mounted it on the third machine yet.
  const local = new Map<string, Directory | undefined>([["a03".padEnd(32, "0"), directory({ isOwn: true })]]);
  const sharing: Sharing = {
    path,
    at: (machine) => (local.has(machine) ? local.get(machine) : nas),
    has: (machine, asked) => {
      const found = sharing.at(machine);
      const file = asked.slice(path.length + 1);
      return found !== undefined && (file === "" || found.marks.has(file));
    },
    bind: (machine) => {
      const found = sharing.at(machine) ?? directory({ isOwn: true });
      if (found !== nas) local.set(machine, found);
      return found;
    },
    used: (unit, machine, found) => {
      if (found !== nas) judge.object(`${unit} starts on ${machine} without the data on the NAS`);
    },
    change: (machine, to) => {
      trace(`${machine} has at ${path}: ${to}`);
      if (to === "nas") local.delete(machine);
      else local.set(machine, to === "own" ? directory({ isOwn: true }) : undefined);
    },
  };

  return sharing;
}
