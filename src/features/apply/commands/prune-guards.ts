// In an incomplete checkout, units seem to have been deleted. `--prune` therefore needs a further flag for a removal that
// would lose data, a secret or every unit.

import { basename } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { FlotillaError } from "../../../util/error.ts";
import { dataOf } from "../../containers/decisions/compose/changes.ts";
import type { Tree } from "./directory.ts";
import { hasSecretValue } from "./dry-run.ts";
import type { Plan } from "./plan.ts";

const flags = {
  pruneAll: "--prune-all",
  pruneData: "--prune-data",
  pruneSecrets: "--prune-secrets",
} as const;

const NO_DATA = ", although it mounts no data";

export type PruneConsent = { readonly [Option in keyof typeof flags]?: boolean };

export interface BlockedRemoval {
  readonly flag: string;
  readonly reason: string;
}

/** The removals of a plan that need a flag that the user has not given. */
export async function blockedRemovals(
  client: Client,
  { plan, tree, known }: { readonly plan: Plan; readonly tree: Tree; readonly known: readonly UnitView[] },
  consent: PruneConsent,
): Promise<BlockedRemoval[]> {
  const blocked: BlockedRemoval[] = [];

  const block = (option: keyof typeof flags, reason: string): void => {
    if (!consent[option]) blocked.push({ flag: flags[option], reason });
  };

  if (removesEverything(plan)) block("pruneAll", "pruning would remove all units that the directory owns");
  const removed = new Set(plan.removed.map(({ name }) => name));
  const remaining = new Map(known.filter(({ name }) => !removed.has(name)).map((unit) => [unit.name, unit]));

  for (const unit of plan.removed.filter((one) => !plan.scaledAway.includes(one))) {
    if (unit.backup) block("pruneData", `${unit.name} has data that ${unit.backup.by} backs up`);
    else if (unit.isExclusive && unit.type !== "timer") {
      const data = isContainerWithoutData(unit) ? NO_DATA : " and may have data";
      block("pruneData", `${unit.name} is exclusive${data}`);
    }

    const template = remaining.get(parseUnitName(unit.name).template ?? "");
    for (const secret of consent.pruneSecrets ? [] : secretsOf(unit)) {
      if (!secretsOf(template).includes(secret) && !(await hasSecret(client, tree, unit, secret))) {
        block("pruneSecrets", `${unit.name} has the secret ${secret}, which is missing from the directory`);
      }
    }
  }

  for (const { former, successor, directory } of plan.missedRenames) {
    if (directory === undefined || !removed.has(former)) continue;

    block(
      "pruneData",
      `${successor.name} would start without ${directory} of ${former}; if this is a rename, keep the former name, or name that directory in its file; with --prune-data, it starts empty`,
    );
  }

  return blocked;
}

/** Every container of a project with volumes is exclusive, also one that uses none of them. */
export const isContainerWithoutData = (unit: UnitView): boolean =>
  unit.compose?.service !== undefined && dataOf(unit).length + parseKnown(unit).ownState.length === 0;

/** A stuck unit stays, with its old definition. If every unit is renamed, the plan adds as many units as it removes. */
const removesEverything = ({ changes, removed, stuck, unchanged }: Plan): boolean =>
  unchanged + stuck.length === 0 &&
  changes.every(({ contents }) => contents === "new") &&
  removed.length > changes.length;

const secretsOf = (unit: UnitView | undefined): string[] =>
  (unit?.files ?? []).filter(({ isSecret }) => isSecret).map(({ name }) => name);

/** A file of the same name may be the secret of another unit, so the cluster compares the contents. */
async function hasSecret(client: Client, tree: Tree, unit: UnitView, secret: string): Promise<boolean> {
  for (const path of tree.paths.filter((one) => basename(one) === secret)) {
    if (await hasSecretValue(client, unit, secret, (await tree.read(path)) ?? "")) return true;
  }

  return false;
}

/** @throws FlotillaError `prune-refused` */
export function refuseBlocked(blocked: readonly BlockedRemoval[]): void {
  if (blocked.length === 0) return;

  const needed = [...new Set(blocked.map(({ flag }) => flag))].join(" ");
  const lines = ["refusing to prune; nothing was changed", ...blocked.map(({ reason }) => `  ${reason}`)];
  const check = blocked.every(({ reason }) => reason.endsWith(NO_DATA))
    ? ""
    : "check that the checkout is complete, including submodules, and that owns in flotilla.toml excludes the units of other directories; ";

  throw new FlotillaError("prune-refused", lines.join("\n"), {
    hint: `${check}if the removal is intended, add ${needed}`,
  });
}
