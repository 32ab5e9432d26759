// The paths and unit names that Flotilla uses on a machine. The shell scripts beside this file use the same, so the two
// must change together. docs/internals/lease.md explains gates, guards and deadlines.

/** Everything that the scripts keep on a machine. It disappears at a boot, and so does the lease. */
export const runDirectory = "/run/flotilla";

/** One file for each cluster that the machine was taken from. These outlive a boot (lease.md, rule 9). */
export const givenUpDirectory = "/etc/flotilla/given-up";

/** The guards' note of why they are about to reboot the machine: see reboot-note.sh. */
export const rebootNoteFile = "/var/lib/flotilla-reboot-note";

/** Where units are pushed. A machine that reboots comes up without them (lease.md, rule 10). */
export const unitDirectory = "/run/systemd/system";

/** Files that came with units, in a directory for each. Not below runDirectory, which only root may enter. */
export const filesDirectory = "/run/flotilla-files";

/** Installed releases. They are on disk, but are not the state of any service. */
export const artifactDirectory = "/var/lib/flotilla-artifacts";

/** Requests to restore units: one file for each, removed when the unit leaves the machine. */
export const restoreDirectory = "/run/flotilla-restore";

/** The transient units of `flotillactl exec` and `run`. They stop with their service and have no gate, so session.sh skips them. */
export const commandPrefix = "flotilla-command-";
export const unitFilePath = (unit: string) => `${unitDirectory}/${unit}`;

/**
 * The FailoverDelay= of exclusive units, in seconds; undefined: the cluster's default. On a machine each class has its own
 * deadline, guards, target and slice, so that its fence does not touch the units of other classes (lease.md, rule 19).
 */
export type DelayClass = number | undefined;

/** The names of a class on a machine. guard.sh and session.sh derive the same names. */
export function namesOf(delayS: DelayClass) {
  const suffix = delayS === undefined ? "" : `-${delayS}s`;
  const directory = delayS === undefined ? runDirectory : `${runDirectory}/delay${suffix}`;
  return {
    directory,
    target: `flotilla-lease${suffix}.target`,
    companion: `flotilla-held${suffix}.service`,
    // With a dash it would be inside the default slice.
    slice: delayS === undefined ? "flotilla.slice" : `flotilla.${delayS}s.slice`,
    /** One of them is enough to fence. */
    guards: [`flotilla-guard@a${suffix}.service`, `flotilla-guard@b${suffix}.service`],
    /** Not empty while units may start. Only the guards write it. */
    validFile: `${directory}/valid`,
    /** One line for each fence. Both guards write the same line. */
    fencedFile: `${directory}/fenced`,
    /** The file without which a unit does not start (rule 11). */
    gatePath: (unit: string) => `${directory}/placed/${unit}`,
    /** The state of each service that sets something up outside its processes: starting, up, stopped (and when), down. */
    setupDirectory: `${directory}/setups`,
  } as const;
}

export const { target: leaseTarget, slice: leaseSlice, guards: guardUnits, fencedFile } = namesOf(undefined);

export const isLeaseTarget = (unit: string): boolean => /^flotilla-lease(-\d+s)?\.target$/.test(unit);

/** The class of a lease target, or of the unit that has this drop-in. */
export function delayClassIn(text = ""): DelayClass {
  const seconds = /(?:^|\nRequisite=)flotilla-lease-(\d+)s\.target/.exec(text)?.[1];
  return seconds === undefined ? undefined : Number(seconds);
}

/** The generation of a unit's last gate, also when that is closed. */
export const lastGatePath = (unit: string) => `${runDirectory}/gated/${unit}`;

/** That with which a service with a restore unit has started last: a copy that it makes itself, whoever leads. */
export const ranPath = (unit: string) => `${runDirectory}/ran/${unit}`;

/** Called by the drop-in of a service that sets something up outside its processes. */
export const setupScript = `${unitDirectory}/flotilla-setup.sh`;

/** The furthest deadline that a machine accepts: a planned pause, and 10 s for the message. */
export const furthestDeadlineCs = 91_000;
