// A machine stops its exclusive units by itself when its lease ends. This file sets up the processes that do so, for
// each delay class: the units with the same FailoverDelay=. ../../lease/machine-files.ts generates their files.

import { FlotillaError } from "../../../util/error.ts";
import { classFiles, type MachineFile } from "../../lease/machine-files.ts";
import type { DelayClass } from "../../lease/paths.ts";
import { namesOf } from "../../lease/paths.ts";
import type { MachineLink } from "../../machine/link.ts";

/** Writes those of `files` that differ from `present`, and starts the guards of a delay class. */
export async function startGuards(
  link: MachineLink,
  delayS: DelayClass,
  files: readonly MachineFile[],
  present: ReadonlyMap<string, string>,
): Promise<void> {
  const different = files.filter(({ path, text }) => present.get(path) !== text);
  if (different.length > 0) {
    await link.writeFiles(different);
    await link.reload();
  }

  const { guards } = namesOf(delayS);
  const jobs = await Promise.all(guards.map((unit) => link.start(unit)));
  const failed = guards.filter((_, i) => jobs[i] !== "done");
  if (failed.length > 0) {
    throw new FlotillaError("guard-failed", `the lease guards failed to start: ${failed.join(", ")}`, {
      at: link.inventory.machineId,
    });
  }
}

interface Classes {
  isOpen(delayS: number): boolean;
  /** Sets a delay class up on the machine, or checks that it is. It stays until the machine reboots. */
  open(delayS: number): Promise<void>;
}

export function createClasses(link: MachineLink): Classes {
  const opened = new Set<number>();
  const opening = new Map<number, Promise<void>>();

  const open = async (delayS: number): Promise<void> => {
    const files = classFiles(delayS);
    await link.addClass(delayS);
    await startGuards(link, delayS, files, await link.readFiles(files.map(({ path }) => path)));
    opened.add(delayS);
  };

  return {
    isOpen: (delayS) => opened.has(delayS),
    open: (delayS) => {
      const work = opening.get(delayS) ?? open(delayS).finally(() => opening.delete(delayS));
      opening.set(delayS, work);
      return work;
    },
  };
}
