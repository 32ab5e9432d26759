// A machine fences an exclusive unit by killing its cgroup. Some commands, such as `docker run` or `su`, start
// processes outside it, which are called outsiders. This file tells the machine how to deal with them, and warns the
// user.

import { loginServices, type Outsider } from "../unit/side-effects.ts";
import type { LeaseParameters } from "./bound.ts";

/**
 * What the session has to know about an exclusive unit that starts something outside its cgroup. `out`: the fence does not
 * reach it, so the machine has to reboot; else `in`. Then the ways to find out whether it has ended: `docker:NAME` asks
 * the runtime, `slice` looks for processes without a unit in the slice, `pam=SERVICE` looks for login sessions, which
 * the fence also kills, and `?` means that there is no way.
 */
export function outsideNote(outsiders: readonly Outsider[]): string | undefined {
  if (outsiders.length === 0) return undefined;

  const isOut = outsiders.some(({ isInSlice, pamServices }) => !isInSlice && !pamServices);
  const ways = outsiders.flatMap(({ container, isInSlice, pamServices }) => {
    // Such a unit may open sessions (see loginEnvironment), so its scripts may open those of any other kind.
    if (pamServices) return [...pamServices, ...loginServices].map((service) => `pam=${encoded(service)}`);
    return container ? `${container.runtime}:${container.name}` : isInSlice ? "slice" : "?";
  });

  return [isOut ? "out" : "in", ...new Set(ways)].join(" ");
}

/** One word for the session, which compares the names of PAM services in the same form. */
const encoded = (service: string): string => service.replace(/[^A-Za-z0-9_.-]/gu, "_");

/**
 * The environment that keeps `su` in a script from opening a login session, which nothing would watch. pam_systemd skips the class
 * `none`; before systemd 258, logind rejects it, which PAM ignores for an optional module. If the unit file shows a login, the
 * sessions are fenced instead.
 */
export const loginEnvironment = (outsiders: readonly Outsider[]): string[] =>
  outsiders.some(({ pamServices }) => pamServices) ? [] : ["XDG_SESSION_CLASS=none"];

/** A warning for people; undefined if the fence covers the command. */
export function describeOutsider(outsider: Outsider): string | undefined {
  const { command, isInSlice, container, remedy, pamServices } = outsider;
  if (pamServices) {
    return `${command} can move processes out of the cgroup of this exclusive unit into a login session, and the unit cannot move while any remain there; to change the user, use only User= or runuser -u USER -- COMMAND`;
  }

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
