// The lease stops an exclusive unit only if systemd uses the settings that the cluster pushed. A file on the machine
// could override them, so this file checks what systemd has really loaded.

import { dropInPath, sliceSection } from "./drop-in.ts";
import { type DelayClass, namesOf, unitDirectory } from "./paths.ts";

/** A unit as systemd has loaded it, by its properties. */
export interface LoadedUnit {
  readonly fragmentPath: string;
  readonly dropInPaths: readonly string[];
  readonly slice: string;
  readonly requisite: readonly string[];
  /** As in a unit file: "AssertPathExists=/run/x". */
  readonly asserts: readonly string[];
  readonly needDaemonReload: boolean;
  /** False if systemd could not load its files. */
  readonly isLoaded: boolean;
}

/** Something on the machine that changes the pushed unit. `at` is the file to look at. */
export interface Violation {
  readonly at: string;
  readonly message: string;
}

/** Checks before an exclusive unit starts that systemd has loaded what was pushed (lease.md, rule 13). Empty: it has. */
export function checkLoadedUnit(name: string, shown: LoadedUnit, delayS?: DelayClass): readonly Violation[] {
  const { target: leaseTarget, slice: leaseSlice, validFile, gatePath } = namesOf(delayS);
  const pushed = `${unitDirectory}/${name}`;
  const ours = dropInPath(name);
  const violations: Violation[] = [];

  const demand = (isMet: boolean, at: string, message: string) => {
    if (!isMet) violations.push({ at, message });
  };

  demand(
    shown.fragmentPath === pushed,
    shown.fragmentPath || pushed,
    `overrides the cluster's unit file ${pushed}`,
  );

  for (const path of shown.dropInPaths.filter((path) => path.startsWith("/etc/"))) {
    demand(false, path, `modifies ${name} on this machine only`);
  }

  demand(shown.dropInPaths.includes(ours), ours, "is not in effect");
  const last = shown.dropInPaths.at(-1) ?? ours;
  demand(last === ours || !shown.dropInPaths.includes(ours), last, `overrides ${ours}`);
  demand(!shown.needDaemonReload, pushed, "has changed since systemd loaded it");
  demand(shown.isLoaded, pushed, "could not be loaded by systemd");

  demand(
    !sliceSection(name) || shown.slice === leaseSlice,
    ours,
    `is overridden: Slice= is ${shown.slice} instead of ${leaseSlice}`,
  );

  demand(shown.requisite.includes(leaseTarget), ours, `is overridden: Requisite=${leaseTarget} is missing`);
  for (const assert of [`AssertFileNotEmpty=${validFile}`, `AssertPathExists=${gatePath(name)}`]) {
    demand(shown.asserts.includes(assert), ours, `is overridden: ${assert} is missing`);
  }

  return violations;
}
