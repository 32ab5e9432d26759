// Decides for which services the owner of restored files has to be corrected, and which numeric IDs count as theirs.

import type { View } from "../../core/schedule/view.ts";
import { expandSpecifiers } from "../../core/unit/name.ts";
import { contextOf, isSet, listOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { requiredRestoreUnitOf, specOf } from "../datasets/decisions/spec.ts";
import type { Account, DataOwner } from "./state.ts";

/** The account of a service whose restore unit brings its data to a local directory. */
export function accountOf({ catalog }: View, service: string): Account | undefined {
  const unit = catalog.get(service);
  const { protection } = specOf(catalog, service);
  if (!unit || (protection !== "snapshots" && protection !== "sync")) {
    return undefined;
  }

  const restore = catalog.get(requiredRestoreUnitOf(catalog, service) ?? "");
  if (restore?.flotilla.backupDirectory === undefined) return undefined;

  if (!accounts.has(unit)) accounts.set(unit, readAccount(unit));
  return accounts.get(unit);
}

const accounts = new WeakMap<Unit, Account | undefined>();

function readAccount(unit: Unit): Account | undefined {
  const ctx = contextOf(unit);

  // systemd itself gives a dynamic user its directories.
  if (isSet(ctx, "Service", "DynamicUser")) return undefined;

  const nameIn = (key: string): string => {
    const name = expandSpecifiers(listOf(ctx, "Service", key).at(-1)?.value ?? "", ctx.name) ?? "";
    return /^\w[\w.@-]*$/.test(name) ? name : "";
  };

  const account = { user: nameIn("User"), group: nameIn("Group") };
  return Object.values(account).every((name) => /^(\d*|root)$/.test(name)) ? undefined : account;
}

/** The recorded IDs of the service's present account. Files with these IDs get those of the machine on which they arrive. */
export function dataOwnerOf(view: View, service: string): DataOwner | undefined {
  const known = view.state.dataOwners.get(service);
  const account = known && accountOf(view, service);
  if (!known || !account) return undefined;

  const isSameUser = known.user === account.user;
  const isSameGroup = known.group === account.group && (account.group !== "" || isSameUser);
  return { ...account, uids: isSameUser ? known.uids : [], gids: isSameGroup ? known.gids : [] };
}
