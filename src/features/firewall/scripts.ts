// Installs flotilla-firewall.service on a machine, and gives units the steps that put their rules in force before they start.
// The steps are not stored, so they change no definition and restart nothing.

import type { UnitRecord } from "../../core/cluster/state.ts";
import { filesDirectory } from "../../core/lease/paths.ts";
import type { BindOperation } from "../../core/machine/link.ts";
import { runScript } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { definitionOn, type View } from "../../core/schedule/view.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { scriptVersion, shellScript } from "../../util/shell-script.ts";
import { NOT_ISOLATED } from "../containers/decisions/compose/shared-networks.ts";
import { withAddedSteps } from "../containers/scripts/added-steps.ts";
import { containerBridge } from "../containers/scripts/bridges.ts";
import { linksOf, replicaNetworkOf } from "./decisions/links.ts";
import { declarationsOf, type FirewallSettings, machineAddresses } from "./decisions/rules.ts";

const DECLARATIONS = "flotilla-rules.list";

export const firewallScript = shellScript("features/firewall/scripts/firewall.sh", {
  FILES: filesDirectory,
  DECLARATIONS,
  BRIDGE: containerBridge.source,
});

/** Starts or updates flotilla-firewall.service. Returns why its last repair failed, if it did. */
async function maintainFirewall(
  connection: Connection,
  { publicPorts, filteredPorts, privatePorts, machines, declarations }: FirewallSettings,
): Promise<string | undefined> {
  const ranges = [publicPorts, filteredPorts].map((ports) =>
    ports.map(({ protocol, first, last }) => `${protocol}:${first}:${last}`),
  );
  const lines = [...ranges, privatePorts, machines].map((words) => words.join(" "));

  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/firewall/scripts/firewall-start.sh"),
    args: [[...lines, ...declarations].join("\n"), String(Buffer.byteLength(firewallScript))],
    stdin: firewallScript,
    limitMs: 30_000,
    failure: { code: "port-check-failed" },
  });

  return stdout.trim() || undefined;
}

/** Puts a replica on the network of its service, and gives it the names of its links. Its own `extra_hosts` take precedence. */
function withReplicaNetwork(view: View, record: UnitRecord, unit: Unit): UnitRecord {
  const network = replicaNetworkOf(unit);
  if (network === undefined) return record;

  const own = new Set(record.text.match(/(?<=(?:AddHost|--add-host)=)[\w-]+(?=:)/g));
  const hosts = linksOf(view)
    .filter((link) => link.network === network)
    .flatMap(({ hosts, address }) =>
      hosts.flatMap((host) => (own.has(host) ? [] : `--add-host=${host}:${address}`)),
    );

  const options = [`--network=${network}`, ...new Set(hosts)];

  // Without a DNS server of its own, it resolves other names as on Podman's default network.
  const creation = `network create --ignore --disable-dns --opt ${NOT_ISOLATED} ${network}`;
  const text = record.text.replace(
    /^ExecStart=(?:\S+ )*?(\S*podman) run /m,
    (start, podman) => `ExecStartPre=${podman} ${creation}\n${start}${options.join(" ")} `,
  );

  return { ...record, text, filesVersion: (record.filesVersion ?? 0) + scriptVersion(options.join()) };
}

function withRules(view: View, record: UnitRecord, machine: string): UnitRecord {
  const unit = definitionOn(view, record.name, machine);
  const declarations = unit && record.name.endsWith(".service") ? declarationsOf(view, unit) : [];
  if (!unit || declarations.length === 0) return record;

  const isRouted = declarations.some((one) => one.startsWith("routed "));

  return withAddedSteps(withReplicaNetwork(view, record, unit), {
    // Drop-ins count in the order of their names, and the step `pruned` may create the network again.
    name: "rules",
    script: firewallScript,
    inputs: { [DECLARATIONS]: `${declarations.join("\n")}\n` },
    lines: (path) => {
      // The service's variables are not meant for a script that runs as root.
      const call = `+/usr/bin/env -i PATH=/usr/local/bin:/usr/bin:/bin /bin/bash ${path}`;

      // After a boot, the unit may start before the leader has sent the machines' addresses.
      return isRouted
        ? [`ExecStartPre=${call} protect ${machineAddresses(view).join(" ").replaceAll("%", "%%")}`]
        : [`ExecStartPre=${call} protect`, `ExecStartPost=-${call} link`];
    },
  });
}

const operations = (bind: BindOperation) => ({ maintainFirewall: bind(maintainFirewall, 1) });

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => ({ record: withRules(view, record, machine) }),
};
