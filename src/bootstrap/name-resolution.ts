// With [dns] in cluster.toml, services find each other by the cluster's names. That works only if systemd-resolved on
// each machine asks the members. This file tests it at the end of bootstrap, and explains what to change where a lookup
// fails. features/dns/scripts.ts configures the resolver.

import { isIP, isIPv6 } from "node:net";
import type { MachineView } from "../api/contract/machine.ts";
import { runScript, type Script } from "../core/machine/script.ts";
import { type CommandResult, runCommand } from "../core/machine/ssh/exec.ts";
import type { Connection } from "../core/machine/ssh/ssh.ts";
import { defaultZone } from "../features/dns/decisions/zone.ts";
import {
  askResolver,
  chooseRoute,
  plainServer,
  resolverRemedy,
  resolverUnit,
} from "../features/dns/scripts.ts";
import { describeError, hasCode } from "../util/error.ts";
import { shellScript } from "../util/shell-script.ts";
import type { Run } from "./run.ts";
import type { TargetMachine } from "./survey.ts";
import type { MachineProblem } from "./verdict.ts";

/** Repeats the lookup, because the leader configures systemd-resolved only once it has reached the machine. */
const repeatedLookup = shellScript("bootstrap/scripts/wait-for-name.sh").trimEnd();

const singleLookup = `timeout 5 getent hosts "$1"`;

/**
 * With [dns], looks up a name of the cluster on every machine that is ready. Only this shows whether services there can find such
 * names. A dry run gives no `machines`, and expects that systemd-resolved will be configured to ask the members where it runs.
 */
export async function expectNames(
  { file: { dns, machines: listed }, report, progress }: Run,
  targets: readonly TargetMachine[],
  machines?: readonly MachineView[],
): Promise<void> {
  const isReady = ({ facts }: TargetMachine) =>
    machines?.some(({ id, status }) => id === facts.machineId && status === "ready") ?? true;

  const ready = targets.filter(isReady);
  const [named] = ready.filter(({ machine }) => isIP(machine.address) !== 0);
  if (!dns || !named) return;

  const zone = dns.zone ?? defaultZone;
  progress(`checking DNS resolution of ${zone}`);

  const args = [`${named.facts.machineId}.machines.${zone}`];
  const lookup: Script = { shell: "sh", text: machines ? repeatedLookup : singleLookup, args, asUser: true };
  const members = listed.filter(({ isMember }) => isMember).map(({ address }) => address);

  const servers = members.map((address) =>
    plainServer(`${isIPv6(address) ? `[${address}]` : address}:${dns.port}`),
  );

  const judge = async ({ connection }: TargetMachine): Promise<string | undefined> => {
    if (await succeeds(runScript(connection, lookup))) return undefined;
    const why = await reasonOn(connection, servers);
    return why ?? (machines ? lookupFailed : undefined);
  };

  const reasons = await Promise.all(ready.map(judge));
  const at = `${members[0]}${dns.port === 53 ? "" : `#${dns.port}`}`;
  for (const reason of new Set(reasons)) {
    if (reason === undefined) continue;
    const machines = ready.filter((_, index) => reasons[index] === reason).map(({ machine }) => machine.name);
    report.warn("cluster", unknownOn(machines, reason, zone, at));
  }
}

const succeeds = (running: Promise<CommandResult>): Promise<boolean> =>
  running.then(
    ({ exitCode }) => exitCode === 0,
    () => false,
  );

const resolverInactive = "systemd-resolved is not running";
const silent = "resolvectl is not responding";
const lookupFailed = "the lookup through systemd-resolved failed";

const remedies: Readonly<Record<string, string>> = {
  [lookupFailed]:
    "check `resolvectl status` and /etc/resolv.conf on these machines, and the members' firewalls",
  [resolverInactive]: "install and start systemd-resolved, which Flotilla configures automatically",
  [silent]:
    "run `systemctl reload dbus; systemctl restart systemd-resolved` on these machines and check `resolvectl dns`",
};

/** Why systemd-resolved on a machine cannot be configured to ask the members; undefined: it can. */
async function reasonOn(connection: Connection, servers: readonly string[]): Promise<string | undefined> {
  if (!(await succeeds(runCommand(connection, ["systemctl", "-q", "is-active", resolverUnit])))) {
    return resolverInactive;
  }

  try {
    const route = chooseRoute(await askResolver(connection), servers);
    return route.kind === "none" ? `systemd-resolved was not reconfigured: ${route.reason}` : undefined;
  } catch (error) {
    return hasCode(error, "resolver-silent") ? silent : describeError(error);
  }
}

function unknownOn(machines: readonly string[], reason: string, zone: string, at: string): MachineProblem {
  const forward = `forward the zone in the local resolver, for example in dnsmasq with server=/${zone}/${at}`;
  const setUp = remedies[reason] ?? resolverRemedy;
  return {
    message: `names in the zone ${zone} do not resolve on ${machines.join(", ")}: ${reason}`,
    hint: `${setUp}; or ${forward}`,
  };
}
