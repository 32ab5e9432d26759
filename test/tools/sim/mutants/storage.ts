import { edit, type Mutant, ofScene, violations } from "./mutant.ts";

/** Against what is proven of the storage that machines share: docs/guides/volumes.md. */
export const storageMutants: Readonly<Record<string, Mutant>> = {
  "storage-unproven": ofScene(
    "sharing",
    edit("nothing is placed before its storage is compared", violations.wrongStorage, [
      "features/volumes/decisions.ts",
      "if (what === undefined) return awaitedCreation(view, units);",
      "if (what !== null) return awaitedCreation(view, units);",
    ]),
  ),
  "mark-not-asserted": ofScene(
    "sharing",
    edit("systemd mounts shared storage only where it sees the mark", violations.wrongStorage, [
      "features/volumes/decisions.ts",
      "const mark = state.storages.get(what)?.mark ?? null;",
      "const mark = null;",
    ]),
  ),
  "source-made": ofScene(
    "sharing",
    edit("a missing source is not made", violations.wrongStorage, [
      "features/volumes/decisions.ts",
      "if (!unit?.mount || !isBind(unit.mount)) return [];",
      "if (!unit?.mount || unit.mount) return [];",
    ]),
  ),
};
