// Before a machine joins a cluster, Flotilla must know whether it has what is needed, such as a recent systemd, sudo
// and the means to fence. This file runs check.sh there and parses its facts. bootstrap/verdict.ts judges them.

import { z } from "zod";
import { FlotillaError } from "../../../util/error.ts";
import { faultsIn } from "../../../util/faults.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { chronySlewPpm, ntpdSlewPpm, timesyncdSlewPpm } from "../../lease/clock-error.ts";
import { runScript, type Script } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";

export type MachineFacts = z.infer<typeof factsSchema>;

const number = z.coerce.number();

const factsSchema = z.object({
  machineId: z.string().regex(/^[0-9a-f]{32}$/),
  bootId: z.string(),
  /** The name of process 1. */
  init: z.string(),
  kernel: z.string(),
  systemdVersion: number.optional(),
  bash: z.string().optional(),
  flock: z.string().optional(),
  bridge: z.string().optional(),
  /** The version of mv, if it is a 0.0 release of uutils. */
  earlyUutils: z.string().optional(),
  /** "20.20.2" */
  node: z.string().optional(),
  /** Where cgroup v2 is mounted with cgroup.kill (Linux 5.14 and later); without it no exclusive unit can be fenced. */
  cgroupKill: z.string().optional(),
  /** "cpu io memory pids". Undefined with cgroup v1, and in a container. */
  cgroupControllers: z.string().optional(),
  /** "1" if SELinux is enforcing, and "0" if it is permissive. */
  selinuxEnforce: z.string().optional(),
  /** Whether these facts were gathered as root. Other users need sudo for that. */
  isRoot: z.boolean(),
  /** sudo refuses to run without a terminal. */
  sudoRequiresTty: z.boolean().optional(),
  /** A value is undefined if sshd did not report it. */
  sshd: z.object({
    maxSessions: number.optional(),
    /** Each FILE:LINE that sets it. */
    maxSessionsAt: z.string().optional(),
    allowStreamLocalForwarding: z.string().optional(),
    allowTcpForwarding: z.string().optional(),
    disableForwarding: z.string().optional(),
  }),
  /** The daemon that corrects the clock, and its strongest correction in parts per million, if known. */
  time: z.object({ name: z.string(), slewPpmMax: z.number().optional() }),
  /** By directory: "/run" and "/var/lib". */
  freeKib: z.record(z.string(), z.number()),
});

/**
 * Collects the facts that bootstrap needs from a machine. It is plain sh, because bash itself is one of the questions, and it
 * changes nothing. Each line is "KEY VALUE"; a missing line means that the machine could not say.
 */
export const checkScript = shellScript("core/machine/probes/check.sh").trimEnd();

/** Whether a machine may run exclusive units: whether its guards can fence them. */
export const canFence = ({ bash, flock, cgroupKill }: MachineFacts): boolean =>
  bash !== undefined && flock !== undefined && cgroupKill !== undefined;

/**
 * Inspects a machine without changing it. `login` selects the Match blocks of sshd_config, in the form of `sshd -C`. Rejects with
 * "machine-check-failed" or the connection's end.
 */
export async function checkMachine(connection: Connection, login = ""): Promise<MachineFacts> {
  const script: Script = { shell: "sh", text: checkScript, args: [login] };
  const asked = await runScript(connection, script);

  // Without sudo there are fewer facts, but one of them is that sudo is missing.
  const { stdout, stderr } =
    asked.exitCode === 0 ? asked : await runScript(connection, { ...script, asUser: true });
  const facts = parseFacts(stdout, stderr, connection.at);
  return asked.stderr.includes("must have a tty") ? { ...facts, sudoRequiresTty: true } : facts;
}

/** What to do about a user who cannot become root. */
export const sudoHint = (user: string, { sudoRequiresTty }: MachineFacts): string =>
  `add this line to sudoers: \`${sudoRequiresTty ? `Defaults:${user} !requiretty` : `${user} ALL=(ALL) NOPASSWD: ALL`}\``;

/** Reads the lines of the check script. Throws "machine-check-failed". */
export function parseFacts(output: string, stderr: string, at: string): MachineFacts {
  const lines = output.split("\n").map((line) => /^(\S+) (.+)$/.exec(line) ?? []);
  const free = lines.filter(([, key]) => key === "free-kib").map(([, , value = ""]) => value.split(" "));
  const inCamelCase = (key: string) => key.replace(/-(.)/g, (_, letter: string) => letter.toUpperCase());

  const facts: Partial<Record<string, string>> = Object.fromEntries(
    lines.map(([, key = "", value]) => [inCamelCase(key), value]),
  );

  const parsed = factsSchema.safeParse({
    ...facts,
    systemdVersion: facts["systemd"],
    node: facts["node"]?.replace(/^v/, ""),
    isRoot: facts["uid"] === "0",
    sshd: {
      maxSessions: facts["sshdMaxsessions"],
      maxSessionsAt: facts["sshdMaxsessionsAt"],
      allowStreamLocalForwarding: facts["sshdAllowstreamlocalforwarding"],
      allowTcpForwarding: facts["sshdAllowtcpforwarding"],
      disableForwarding: facts["sshdDisableforwarding"],
    },
    time: timeDaemon(facts),
    freeKib: Object.fromEntries(free.map(([directory, kib]) => [directory, Number(kib)])),
  });
  if (parsed.success) return parsed.data;

  const message = `cannot check the machine: ${stderr || faultsIn(parsed.error).join("; ")}`;
  throw new FlotillaError("machine-check-failed", message, { at });
}

function timeDaemon(facts: Partial<Record<string, string>>): MachineFacts["time"] {
  const { time, timesyncdPollMinUs: pollMinUs, chronyMaxslewrate: chronyPpm } = facts;
  switch (time) {
    case undefined:
      return { name: "none", slewPpmMax: undefined };
    case "systemd-timesyncd":
      return {
        name: "timesyncd",
        slewPpmMax: pollMinUs ? timesyncdSlewPpm(Number(pollMinUs) / 1e6) : undefined,
      };
    case "chrony":
    case "chronyd":
      return { name: "chrony", slewPpmMax: chronyPpm ? Number(chronyPpm) : chronySlewPpm };
    case "openntpd":
      return { name: time, slewPpmMax: undefined };
    default:
      return { name: "ntpd", slewPpmMax: ntpdSlewPpm };
  }
}
