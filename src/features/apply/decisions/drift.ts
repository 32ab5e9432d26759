// Somebody may edit a unit's files on a machine, or stop it by hand. Such a difference from what the cluster installed
// is called drift. This file finds it in the survey that ../scripts.ts makes.

import { dropInPath } from "../../../core/lease/drop-in.ts";
import { unitFilePath } from "../../../core/lease/paths.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import type { Wanted } from "../../../core/reconcile/wanted.ts";
import type { ShownUnit, SurveyedUnit, UnitSurvey } from "../scripts.ts";

/** A difference between a unit on a machine and what the cluster installed. */
interface Drift {
  readonly kind: "file" | "override" | "masked" | "not-loaded" | "stopped" | "started";
  readonly path: string | undefined;
  readonly message: string;
  /** The installed text and the actual text; undefined for a secret or a missing file. */
  readonly pushed?: string | undefined;
  readonly found?: string | undefined;
}

type Present = Exclude<Wanted, { kind: "absent" }>;

const pushedFiles = (name: string, { text, dropIn, files }: Present) => [
  { path: unitFilePath(name), text },
  { path: dropInPath(name), text: dropIn },
  ...files,
];

export const surveyedUnit = (name: string, wanted: Present): SurveyedUnit => ({
  name,
  paths: pushedFiles(name, wanted).map(({ path }) => path),
});

/** Compares a unit on a machine with what the cluster wants there. `secrets` are paths whose texts are not shown. */
export function findDrift(
  name: string,
  wanted: Present,
  { shown, files }: UnitSurvey,
  secrets: ReadonlySet<string>,
): Drift[] {
  const changed = pushedFiles(name, wanted).flatMap(({ path, text }): Drift[] => {
    const found = files.get(path);
    if (found === text) return [];

    const message = found === undefined ? "the file was removed" : "the file was modified";
    return [{ kind: "file", path, message, ...(secrets.has(path) ? {} : { pushed: text, found }) }];
  });

  const unit = shown.get(name);
  if (unit === undefined) return changed;

  const overrides = overridesOf(name, wanted, unit).map(
    ({ path, message }): Drift => ({ kind: "override", path, message, found: files.get(path) }),
  );

  const isStale = unit.needDaemonReload && changed.length + overrides.length === 0;
  const stale: Drift[] = isStale
    ? [{ kind: "not-loaded", path: undefined, message: "systemd has not reloaded the unit's files" }]
    : [];

  return unit.load === "masked"
    ? [{ kind: "masked", path: undefined, message: "the unit is masked and cannot start" }, ...changed]
    : [...changed, ...overrides, ...stale, ...stateDrift(wanted, unit)];
}

/** Files that systemd reads for this unit, and that the cluster has not pushed. Those below /usr come with the machine. */
function overridesOf(
  name: string,
  wanted: Present,
  { fragmentPath, dropInPaths }: ShownUnit,
): { readonly path: string; readonly message: string }[] {
  const ours = new Set(pushedFiles(name, wanted).map(({ path }) => path));
  const isOwn = (path: string) => !path.startsWith("/usr/") && !/\/[a-z]+\.d\/[^/]+$/.test(path);
  const dropIns = dropInPaths.filter((path) => !ours.has(path) && isOwn(path));
  const isHidden = fragmentPath !== "" && !ours.has(fragmentPath);

  return [
    ...(isHidden ? [{ path: fragmentPath, message: "this file overrides the cluster's unit file" }] : []),
    ...dropIns.map((path) => ({ path, message: "this drop-in modifies the unit on this machine only" })),
  ];
}

function stateDrift({ kind, rests }: Present, { active, sub }: ShownUnit): Drift[] {
  const isUp = isRunning({ active });
  if (kind === "launched" && !rests && !isUp) {
    return [
      { kind: "stopped", path: undefined, message: `the unit should be running, but is ${active} (${sub})` },
    ];
  }

  if (kind === "loaded" && isUp) {
    return [
      {
        kind: "started",
        path: undefined,
        message: `the unit should only be loaded, but is ${active} (${sub})`,
      },
    ];
  }

  return [];
}
