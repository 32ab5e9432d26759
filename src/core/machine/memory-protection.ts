// When memory runs short, the kernel evicts the code of running programs long before it kills the one that leaks. A lease is then
// renewed too late. These drop-ins keep the programs on the path of a renewal in memory. They limit and kill nothing, so every
// machine gets them. They need the memory controller of cgroup v2, and have no effect without it.

import type { MachineFile } from "../lease/machine-files.ts";
import { unitDirectory } from "../lease/paths.ts";

const DAEMON_MEGABYTES = 96;
const SSHD_MEGABYTES = 12;

/**
 * The protected megabytes of each unit. The kernel counts protected cache as available, so that part of them must stay well below
 * the point at which earlyoom acts: see features/memory/setup/earlyoom.ts.
 */
const protectedMegabytes = (isMember: boolean): Readonly<Record<string, number>> => ({
  // It is also charged with the libraries that all programs share, because it reads them first.
  "init.scope": 16,
  "flotilla-guard@.service": 3,
  "flotillad.service": DAEMON_MEGABYTES,
  "ssh.service": SSHD_MEGABYTES,
  "sshd.service": SSHD_MEGABYTES,
  // With pam_systemd, the leader's connection runs in a login session.
  "session-.scope": 8,
  // A unit is protected only as far as its slices are. What it does not claim passes to the other units of the slice.
  "system.slice": SSHD_MEGABYTES + (isMember ? DAEMON_MEGABYTES : 0),
  "user-.slice": 16,
  "user.slice": 16,
});

/** The name sorts first, so that any other drop-in overrides these. */
export const memoryProtectionFiles = (isMember: boolean): readonly MachineFile[] =>
  Object.entries(protectedMegabytes(isMember)).map(([unit, megabytes]) => {
    const type = unit.slice(unit.lastIndexOf(".") + 1);
    const section = `${type.charAt(0).toUpperCase()}${type.slice(1)}`;

    return {
      path: `${unitDirectory}/${unit}.d/00-flotilla-memory.conf`,
      text: `[${section}]\nMemoryMin=${megabytes}M\n`,
    };
  });
