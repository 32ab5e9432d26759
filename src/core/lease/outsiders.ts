import type { Outsider } from "../unit/side-effects.ts";
import type { LeaseParameters } from "./bound.ts";

/**
 * What the session has to know about an exclusive unit that starts something outside its cgroup. `out`: the fence does not
 * reach it, so the machine has to reboot; else `in`. Then the ways to find out whether it has ended: `docker:NAME` asks
 * the runtime, `slice` looks for processes without a unit in the slice, `?` means that there is no way.
 */
export function outsideNote(outsiders: readonly Outsider[]): string | undefined {
  if (outsiders.length === 0) return undefined;
  const isOut = outsiders.some(({ isInSlice }) => !isInSlice);
  const ways = outsiders.map(({ container, isInSlice }) =>
    container ? `${container.runtime}:${container.name}` : isInSlice ? "slice" : "?",
  );
  return [isOut ? "out" : "in", ...new Set(ways)].join(" ");
}

/** A warning for people; undefined if the fence covers the command. */
export function describeOutsider({ command, isInSlice, container, remedy }: Outsider): string | undefined {
  if (isInSlice && container) return undefined;
  const fence = isInSlice ? [] : ["the machine will reboot if the lease expires"];
  const stop = container
    ? []
    : [
        "without --name (or with --restart), its stop cannot be verified, so the unit cannot move until the machine reboots",
      ];
  const mend = isInSlice || remedy === undefined ? "" : `; use this instead: ${remedy}`;
  return `${command} runs outside the cgroup of this exclusive unit: ${[...fence, ...stop].join("; ")}${mend}`;
}

/** The same for a service whose own commands undo what it has set up outside its processes. */
export const describeSetup = ({ graceMs, rebootAfterMs }: LeaseParameters): string =>
  `if the lease of this exclusive unit expires, its stop commands must succeed within ${(graceMs + rebootAfterMs) / 1000} s; otherwise the machine reboots`;
