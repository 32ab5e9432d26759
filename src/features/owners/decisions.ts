// Decides for which services the owners of restored files have to be corrected, and which numeric IDs count as theirs.

import { supports } from "../../core/format.ts";
import { closureOf } from "../../core/schedule/catalog.ts";
import type { View } from "../../core/schedule/view.ts";
import { wholeText } from "../../core/unit/attachment.ts";
import { ownFileSystem } from "../../core/unit/mount.ts";
import { expandSpecifiers } from "../../core/unit/name.ts";
import { contextOf, isSet, listOf } from "../../core/unit/parse-context.ts";
import { isPart, type Unit } from "../../core/unit/unit.ts";
import { projectOf } from "../containers/options/compose.ts";
import { requiredRestoreUnitOf, specOf } from "../datasets/decisions/spec.ts";
import { callsRuntime } from "../datasets/options/container-commands.ts";
import { readCommands } from "../datasets/options/state-directories.ts";
import type { Account, DataOwner, FileOwner } from "./state.ts";

/** The definition of a service whose restore unit brings its data to a local directory. */
function withLocalData({ catalog }: View, service: string): Unit | undefined {
  const { protection } = specOf(catalog, service);
  if (protection !== "snapshots" && protection !== "sync") return undefined;

  const restore = catalog.get(requiredRestoreUnitOf(catalog, service) ?? "");
  return restore?.flotilla.backupDirectory === undefined ? undefined : catalog.get(service);
}

/** The User= and Group= of such a service, if they are names. */
export function accountOf(view: View, service: string): Account | undefined {
  const unit = withLocalData(view, service);
  if (unit && !accounts.has(unit)) accounts.set(unit, readAccount(unit));
  return unit && accounts.get(unit);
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

/** Whether the IDs of a service's files stand for accounts of its machine. Any unit of its group may write those files. */
export function keepsOwnersByName(view: View, service: string): boolean {
  const { state, catalog } = view;
  const unit = supports(state, "file-owners") ? withLocalData(view, service) : undefined;
  if (!unit) return false;

  const others = catalog.group(service).flatMap((name) => (isPart(name) ? [] : (catalog.get(name) ?? [])));
  return !others.some(hasOwnIds);
}

const withOwnIds = new WeakMap<Unit, boolean>();

/** The uid 999 of a container is the same on every machine, whichever account has it there. So is a numeric User=. */
function hasOwnIds(unit: Unit): boolean {
  const known = withOwnIds.get(unit);
  if (known !== undefined) return known;

  const ctx = contextOf(unit);
  const values = (key: string): string[] => listOf(ctx, "Service", key).map(({ value }) => value);
  const found =
    projectOf(unit) !== undefined ||
    isSet(ctx, "Service", "DynamicUser") ||
    /^[1-9]\d*$/.test(values("User").at(-1) ?? "") ||
    ownFileSystem.some((key) => key.startsWith("Root") && values(key).length > 0) ||
    ["ExecStartPre", "ExecStart"]
      .flatMap((key) => readCommands(ctx, key))
      .some(({ words }) => callsRuntime(words));

  withOwnIds.set(unit, found);
  return found;
}

/** The recorded owners of the service's files, by machine. */
export function fileOwnersOf(view: View, service: string): NonNullable<DataOwner["byMachine"]> {
  const { byMachine } = view.state.dataOwners.get(service) ?? {};
  return byMachine && keepsOwnersByName(view, service) ? byMachine : {};
}

/** The accounts that another machine needs for the newest data of the service. */
export const presentOwnersOf = (view: View, service: string): readonly FileOwner[] =>
  fileOwnersOf(view, service)[view.state.newestData.get(service)?.machine ?? view.homeOf(service) ?? ""] ??
  [];

/** The mounts whose files follow a service with their numeric owners. A unit that sets the owners itself has none. */
export function sharedMountsOf(view: View, service: string): string[] {
  const { state, catalog } = view;
  const unit = catalog.get(service);
  if (unit?.type !== "service" || isPart(service) || !supports(state, "file-owners")) return [];

  const required = closureOf(service, catalog.requirements).flatMap((name) => catalog.get(name) ?? []);
  const mounts = required.flatMap(({ mount, volume }) =>
    mount && volume?.access !== "local" ? mount.where : [],
  );
  if (mounts.length === 0 || withLocalData(view, service) || hasOwnIds(unit)) return [];

  const setsOwner = ({ name, text, attachments }: Unit): boolean =>
    !isPart(name) && /\bchown\b|^StateDirectory=/m.test(wholeText(text, attachments));
  return required.some(setsOwner) ? [] : mounts;
}

/** The users of the service that own files on those mounts. Another machine needs them with the same IDs. */
export function sharedOwnersOf(view: View, service: string): readonly FileOwner[] {
  const owners = view.state.dataOwners.get(service)?.byMachine?.[view.homeOf(service) ?? ""];
  return owners && sharedMountsOf(view, service).length > 0 ? owners : [];
}

/** A unit may create its accounts when it starts, and so needs none beforehand. */
export const createsAccounts = (commands: string): boolean =>
  /\b(useradd|adduser|groupadd|addgroup|sysusers)\b/.test(commands);
