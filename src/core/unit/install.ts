import { isUnitName } from "./name.ts";
import { assignmentsIn, type ParseContext, warn, wordsOf } from "./parse-context.ts";

/** Options of `[Install]` that people may count on, and what to do instead. */
const unmet = new Map(
  Object.entries({
    Alias: "the cluster identifies a unit only by its file name",
    Also: "start those units explicitly",
    DefaultInstance: "start an instance by its name",
  }),
);

/**
 * Units that want this one when it is enabled. Flotilla never enables units. But if the cluster has such a target, the target
 * starts the unit, because a drop-in on the machine says so.
 */
export function readInstall(ctx: ParseContext, option: "WantedBy" | "RequiredBy"): string[] {
  const assignments = assignmentsIn(ctx, "Install").filter(({ key }) => key === option);
  const names = wordsOf(ctx, assignments, "keep").map(({ text }) => text);
  return [...new Set(names.filter(isUnitName))];
}

/**
 * `[Install]` is for `systemctl enable`, which the cluster never runs: a machine that reboots must not start a unit that has
 * moved. (fleet enabled units, and systemd started them unnoticed.) WantedBy=multi-user.target and the like are in almost every
 * unit file, and mean what `flotillactl start` does. Other options get a warning.
 */
export function warnOfInstall(ctx: ParseContext): void {
  for (const { key, value, line } of assignmentsIn(ctx, "Install")) {
    const instead = unmet.get(key);
    if (instead !== undefined)
      warn(ctx, line, `${key}=${value} has no effect, since units are never enabled: ${instead}`);
  }
}

/**
 * fleet enabled units, so a sidekick started with its service. Here it does so only if it is always on the same machine:
 * `companions` are the units of which that is known.
 */
export function warnOfSidekick(ctx: ParseContext, companions: readonly string[]): void {
  for (const option of ["WantedBy", "RequiredBy"] as const)
    for (const name of readInstall(ctx, option)) {
      if (!name.endsWith(".service") || companions.includes(name)) continue;
      const line = assignmentsIn(ctx, "Install").find(({ key }) => key === option)?.line ?? 1;
      const way = `add MachineOf=${name} to [X-Fleet], or start both`;
      warn(ctx, line, `${option}=${name} does not start this unit together with ${name}: ${way}`);
    }
}
