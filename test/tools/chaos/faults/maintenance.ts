import { guardUnits } from "../../../../src/core/lease/paths.ts";
import { sleep, systemClock } from "../../../../src/util/clock.ts";
import { upgradeMembers } from "../../rig/release.ts";
import type { Blow, Fault } from "../fault.ts";

/** What needrestart restarts after an update of libc; the guards too, where somebody tells it to. */
const LIBRARY_USERS = ["dbus", "ssh", "systemd-journald", "systemd-logind", "systemd-networkd"];

/** An ordinary day: no unit may lose its process by it. */
const maintaining = (
  name: string,
  victims: Fault["victims"],
  work: (blow: Blow) => Promise<unknown>,
): Fault => ({
  ...{ name, victims, isTimed: false, isHarmless: true },
  strike: async (blow) => {
    await work(blow);
    await sleep(systemClock, blow.choice.between(1_000, 4_000));
  },
});

export const maintenanceFaults: readonly Fault[] = [
  maintaining("libraries-updated", ["redis", "local", "hold", "any"], async ({ victim, choice }) => {
    const services = choice.isTrue(0.5) ? [...LIBRARY_USERS, ...guardUnits] : LIBRARY_USERS;
    await victim.exec("systemctl", "restart", ...services);
  }),
  maintaining("init-executed-anew", ["redis", "local", "hold", "any"], ({ victim }) =>
    victim.exec("systemctl", "daemon-reexec"),
  ),
  maintaining("members-upgraded", ["any"], ({ site }) => upgradeMembers(site.rig)),
  maintaining("leader-transferred", ["leader"], ({ site, others, choice }) =>
    site.expect("member", "transfer", choice.among(others).name),
  ),
];
