// Decides from the facts about the machines whether each can take part in a cluster. A fault, such as a systemd that is
// too old, excludes the machine; anything less is a warning with a remedy. core/machine/probes/check.ts collects the
// facts.

import { clockErrorPpm, timesyncdSlewPpm } from "../core/lease/clock-error.ts";
import { type MachineFacts, sudoHint } from "../core/machine/probes/check.ts";
import { sessionsMin } from "../core/machine/ssh/channel.ts";
import { isOlder } from "../util/version.ts";
import type { ListedMachine } from "./cluster-file.ts";
import type { Survey } from "./survey.ts";

/** A problem with a machine, and what to do about it. */
export interface MachineProblem {
  readonly message: string;
  readonly hint?: string | undefined;
  /** Shell commands that correct it, to be run as root on the machine, unless the hint says otherwise. */
  readonly commands?: readonly string[];
}

/** The version of Ubuntu 22.04. Older ones are untested, and 239 of RHEL 8 lacks features that the lease guards need. */
const systemdMin = 249;

/** Leaves a session free while two long commands run. */
const sessionsAdvised = sessionsMin + 2;
const NODE_MIN = "26";

/** The clock error with the usual systemd-timesyncd, which needs no warning. */
const usualClockPpm = clockErrorPpm(undefined, timesyncdSlewPpm(32));
const freeKib = { "/run": 16 * 1024, "/var/lib": 256 * 1024 } as const;

/** Judges the facts about one machine. A machine with a fault takes no part. */
export function judgeMachine(
  machine: ListedMachine,
  facts: MachineFacts,
): Readonly<Record<"faults" | "warnings", readonly MachineProblem[]>> {
  const faults: MachineProblem[] = [];
  const warnings = warningsOf(machine, facts);

  if (facts.init !== "systemd" || facts.systemdVersion === undefined) {
    faults.push({ message: `systemd is required, but PID 1 is ${facts.init}` });
  } else if (facts.systemdVersion < systemdMin) {
    faults.push({
      message: `systemd ${facts.systemdVersion} is too old: version ${systemdMin} or later is required`,
      hint: "Debian 12, Ubuntu 22.04 and RHEL 9 include a supported version",
    });
  }

  if (!facts.isRoot) {
    faults.push({
      message: `user ${machine.user} cannot become root with sudo -n`,
      hint: sudoHint(machine.user, facts),
    });
  }

  const { maxSessions = sessionsAdvised, maxSessionsAt, ...sshd } = facts.sshd;
  const sessions = `sshd has MaxSessions ${maxSessions} for user ${machine.user}`;
  const hint = `set \`MaxSessions 10\` in sshd_config${maxSessionsAt ? ` (see ${maxSessionsAt})` : ""}, and reload sshd`;

  if (maxSessions < sessionsMin) {
    faults.push({ message: `${sessions}, but the cluster needs ${sessionsMin}`, hint });
  } else if (maxSessions < sessionsAdvised) {
    warnings.push({
      message: `${sessions}, so a long command, such as deleting data, can delay a failover`,
      hint,
    });
  }

  // Only root can open systemd's socket, so other users always need the bridge.
  const isForwarding =
    machine.user === "root" &&
    sshd.disableForwarding !== "yes" &&
    [sshd.allowStreamLocalForwarding, sshd.allowTcpForwarding].every(
      (value) => value !== "no" && value !== "remote",
    );

  if (!isForwarding && facts.bridge === undefined) {
    faults.push({
      message: "cannot connect to systemd: systemd-stdio-bridge is not installed",
      hint: "install it, or log in as root and allow forwarding (AllowTcpForwarding and AllowStreamLocalForwarding in sshd_config)",
    });
  }

  return { faults, warnings };
}

/** Whether the machine's Node is new enough for a member. `version` is undefined if there is no Node. */
export const isNodeEnough = (version: string | undefined): boolean =>
  version !== undefined && !isOlder(version, NODE_MIN);

function warningsOf(machine: ListedMachine, facts: MachineFacts): MachineProblem[] {
  const warnings: MachineProblem[] = [];
  const lacking = [
    ...(facts.bash ? [] : ["bash"]),
    ...(facts.flock ? [] : ["flock"]),
    ...(facts.cgroupKill ? [] : ["cgroup.kill (cgroup v2, Linux 5.14)"]),
  ];

  if (lacking.length > 0) {
    warnings.push({ message: `the machine cannot run exclusive units: missing ${lacking.join(", ")}` });
  }

  for (const [directory, least] of Object.entries(freeKib)) {
    const free = facts.freeKib[directory];
    if (free !== undefined && free < least && (directory === "/run" || machine.isMember)) {
      warnings.push({ message: `only ${Math.floor(free / 1024)} MiB of free space in ${directory}` });
    }
  }

  if (facts.earlyUutils !== undefined) {
    warnings.push({
      message: `faults in mv, cp and date of uutils ${facts.earlyUutils} break upgrades of members, and some backups and restores`,
      hint: "use GNU coreutils, or a current release of uutils",
    });
  }

  if (facts.selinuxEnforce === "1") {
    warnings.push({
      message: "SELinux is enforcing, and Flotilla is untested on such a system",
      hint: "if a unit or a command fails, look for denials with `ausearch -m avc -ts recent`",
    });
  }

  if (facts.cgroupControllers?.split(" ").includes("memory") === false) {
    warnings.push({
      message: "the kernel has no memory controller, so MemoryMax= and mem_limit have no effect",
      hint: "add cgroup_enable=memory to the kernel's command line (/boot/firmware/cmdline.txt on a Raspberry Pi), and reboot",
    });
  }

  const clockPpm = clockPpmOf(machine, facts);
  if (clockPpm > usualClockPpm) {
    warnings.push({
      message: `the clock may drift by up to ${Math.round(clockPpm / 10_000)}%, so failover from this machine takes longer`,
      hint: "run systemd-timesyncd, ntpd, or chrony with `maxslewrate 500`, or set the maximum drift with clock_ppm",
    });
  }

  return warnings;
}

/** How far its clock may run from true time, as the operator states it, or else as its time daemon allows. */
export const clockPpmOf = ({ clockPpm }: ListedMachine, { time }: MachineFacts): number =>
  clockErrorPpm(clockPpm, time.slewPpmMax);

/** Finds machines with the same id, such as clones of one disk, because the cluster cannot tell them apart. */
export function judgeTwins(
  machines: readonly { readonly name: string; readonly machineId: string }[],
): Map<string, MachineProblem> {
  return new Map(
    machines.flatMap(({ name, machineId }) => {
      const twin = machines.find((other) => other.machineId === machineId && other.name !== name);
      if (!twin) return [];

      const hint =
        "on the cloned machine, run: rm /etc/machine-id /var/lib/dbus/machine-id; systemd-machine-id-setup; reboot";
      return [[name, { message: `the machine has the same machine ID as ${twin.name}: ${machineId}`, hint }]];
    }),
  );
}

/** Finds a machine whose name is another machine's address, because commands would take it for the address. */
export function judgeNames(machines: readonly ListedMachine[]): MachineProblem | undefined {
  const taken = machines.filter(({ name, address }) =>
    machines.some((other) => other.address === name && other.address !== address),
  );
  if (taken.length === 0) return undefined;

  return {
    message: `${taken.map(({ name }) => name).join(", ")}: this machine name is also the address of another machine, and commands will treat it as that address`,
    hint: "rename the machine in cluster.toml",
  };
}

/** Warns of an even number of members, because it survives no more failures than one member less. */
export function judgeCount(members: number): MachineProblem | undefined {
  if (members % 2 === 1) return undefined;
  if (members === 2) {
    return {
      message:
        "two members cannot fail over automatically; while one is down, its services wait for it or for bootstrap --rescue, and if the other reboots meanwhile, nothing starts there either",
      hint: "a rescue also serves for a temporary loss. For automatic failover, add a third member; a small machine with witness = true is enough",
    };
  }

  const half = members / 2;
  return {
    message: `a cluster of ${members} members has a quorum of ${half + 1} and tolerates only ${half - 1} failure`,
    hint: `use an odd number of members: ${members + 1} members tolerate one more failure`,
  };
}

const clockSpreadMaxS = 2;

/** Warns if the members' clocks differ. Leases do not depend on that, but certificates and logs do. */
export function judgeClocks(
  members: readonly {
    readonly name: string;
    readonly survey: Pick<Survey, "clockOffsetS" | "clockMarginS">;
  }[],
): MachineProblem | undefined {
  const clocks = members.map(({ name, survey: { clockOffsetS, clockMarginS } }) => ({
    name,
    earliestS: clockOffsetS - clockMarginS,
    latestS: clockOffsetS + clockMarginS,
  }));

  const [first] = clocks.toSorted((a, b) => a.latestS - b.latestS);
  const [last] = clocks.toSorted((a, b) => b.earliestS - a.earliestS);
  if (!first || !last) return undefined;

  const spreadS = last.earliestS - first.latestS;
  if (spreadS <= clockSpreadMaxS) return undefined;

  return {
    message: `the clock of ${last.name} is ${Math.round(spreadS)} s ahead of the clock of ${first.name}`,
    hint: "synchronize both clocks with NTP",
  };
}
