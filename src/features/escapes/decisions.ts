// Decides which directories and ports an exclusive unit claims for itself, and whether a process that uses them from
// outside would outlive the unit's stop.

import { type Catalog, groupFilter } from "../../core/schedule/catalog.ts";
import { isExclusive } from "../../core/schedule/exclusive.ts";
import { specOf } from "../datasets/decisions/spec.ts";
import { mayContainState } from "../datasets/options/state-directories.ts";
import type { Escape } from "./state.ts";

const withOutsiders = groupFilter(({ outsiders }) => outsiders.length > 0);

/** The machine's own services write there. */
const isSystemDirectory = (path: string): boolean => /^\/(var(\/lib|\/log)?|home|root)$/.test(path);

/**
 * Whether stopping the unit will leave this process running. The script of a plain service may have started a container, a scope or,
 * with su, a session without a login, and may also end it.
 */
export const isForeign = (catalog: Catalog, { unit, cgroup }: Escape): boolean =>
  catalog.get(unit)?.compose !== undefined ||
  !/\/(session-c\d|docker|libpod-|nerdctl-|run-[^/]*\.scope)/.test(cgroup);

/** The directories and ports that belong to an exclusive unit alone. A container's bind mount may be meant for sharing. */
export function claimsOf(catalog: Catalog, name: string): string[] {
  const unit = catalog.get(name);
  if (!unit) return [];

  const { directory, mounts } = specOf(catalog, name);
  const directories = [
    ...unit.ownState.filter(({ kind }) => kind === "plain" || kind === "data").map(({ text }) => text),
    ...(mounts ?? [directory]),
    unit.mount?.where,
  ].filter(
    (path = ""): path is string =>
      /^\/[^\p{Cc}\\]+$/u.test(path) && mayContainState(path) && !isSystemDirectory(path),
  );

  const claims = [
    ...new Set([...directories, ...unit.flotilla.ports.map(({ port, protocol }) => `${port}/${protocol}`)]),
  ];

  // Where the unit files show processes outside the cgroup, those are expected, and have a proof and a fence of their own.
  return claims.length > 0 && isExclusive(catalog, name) && withOutsiders(catalog, name).length === 0
    ? claims
    : [];
}
