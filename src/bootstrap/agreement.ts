import type { MachineView } from "../api/contract/machine.ts";
import type { LeaseAnswer, LeaseRequest, MemberView } from "../api/contract/member.ts";
import { nameOfAddress } from "../core/cluster/naming.ts";
import { canFence } from "../core/machine/probes/check.ts";
import { parseHostKey } from "../core/machine/ssh/host-key.ts";
import { nameOf } from "../core/raft/identity.ts";
import type { ClusterFile } from "./cluster-file.ts";
import type { Site } from "./site.ts";
import { clockPpmOf } from "./verdict.ts";

/** What the cluster itself knows. */
export interface ClusterView {
  readonly members: readonly MemberView[];
  readonly machines: readonly MachineView[];
  readonly lease: LeaseAnswer;
}

/** Finds the machines that the cluster does not know, or knows with other properties, and tells the differences. */
export const planEnrolment = <One extends Pick<Site, "machine" | "hostKey" | "facts">>(
  sites: readonly One[],
  known: readonly MachineView[],
): (One & { readonly because: readonly string[] })[] =>
  sites
    .map((site) => {
      const view = known.find(({ id }) => id === site.facts.machineId);
      return { ...site, because: view ? differences(site, view) : ["new machine"] };
    })
    .filter(({ because }) => because.length > 0);

function differences(
  { machine, hostKey, facts }: Pick<Site, "machine" | "hostKey" | "facts">,
  view: MachineView,
): string[] {
  const differs = (what: string, is: string, wanted: string) =>
    is === wanted ? [] : [`${what} changes from ${is || "(none)"} to ${wanted || "(none)"}`];
  return [
    ...differs("address", `${view.address}:${view.port}`, `${machine.address}:${machine.port}`),
    ...differs("user", view.user, machine.user),
    // Members of older versions do not send names.
    ...(view.name === undefined
      ? []
      : differs("name", view.name ?? nameOfAddress(view.address), machine.name)),
    ...differs("host key", view.fingerprint, parseHostKey(hostKey).fingerprint),
    ...differs("metadata", formatMetadata(view.metadata), formatMetadata(machine.metadata)),
    ...differs("exclusive", String(view.isExclusiveCapable), String(canFence(facts))),
    ...differs("clock drift", `${view.clockRatePpm} ppm`, `${clockPpmOf(machine, facts)} ppm`),
  ];
}

export const formatMetadata = (metadata: Readonly<Record<string, string>>): string =>
  Object.keys(metadata)
    .sort()
    .map((key) => `${key}=${metadata[key]}`)
    .join(",");

/** The lease settings of cluster.toml that differ from the cluster's; undefined: none does. */
export function planLease(file: ClusterFile, lease: LeaseAnswer): LeaseRequest | undefined {
  const settings = ["ttlMs", "graceMs", "failoverDelayMs"] as const;
  const changed = settings.filter((key) => (file.lease[key] ?? lease[key]) !== lease[key]);
  return changed.length === 0 ? undefined : Object.fromEntries(changed.map((key) => [key, file.lease[key]]));
}

/** Notes about members and machines that cluster.toml does not list. Bootstrap never removes them. */
export function strayNotes(
  file: ClusterFile,
  { members, machines }: Pick<ClusterView, "members" | "machines">,
  seen: readonly { readonly id: string; readonly address: string }[],
): string[] {
  const names = file.machines.filter(({ isMember }) => isMember).map(({ name }) => name);
  const isListed = ({ id, address }: MachineView) =>
    seen.some((each) => each.id === id) ||
    // A machine that did not answer is compared by its address.
    (!seen.some((each) => each.address === address) &&
      file.machines.some((each) => each.address === address));
  return [
    ...members
      .filter(({ id }) => !names.includes(nameOf(id)))
      .map(({ id, address }) => `member ${id} at ${address} is not listed in cluster.toml`),
    ...machines
      .filter((machine) => !isListed(machine))
      .map(({ id, address, name }) => {
        const twin = file.machines.some((each) => each.name === name)
          ? `, and its name ${name} is used by another machine`
          : "";
        return `machine ${id} at ${address} is enrolled but not listed in cluster.toml${twin}; to remove it, run flotillactl machine remove ${id}`;
      }),
  ];
}
