import type { Command } from "commander";
import type { MachineView } from "../../api/contract/machine.ts";
import { formatCpu, formatSize } from "../../core/unit/values.ts";
import { addListing, type Listing } from "../output/listing.ts";
import { callMachine, formatId, nameColumn } from "../output/machine-name.ts";

/** Shows a drain only for machines that are otherwise ready. A planned reboot is no trouble, whatever its step. */
const shownStatus = ({ status, drain, isRebooting }: MachineView): string =>
  isRebooting ? "rebooting" : status !== "ready" || !drain ? status : drain.left > 0 ? "draining" : "drained";

const drainReason = ({ left, stuck }: NonNullable<MachineView["drain"]>): string => {
  if (left === 0) return "run flotillactl machine undrain to schedule units on it again";
  return `${left} ${left === 1 ? "unit" : "units"} left${stuck.length > 0 ? `, ${stuck.length} unable to move` : ""}`;
};

const listing: Listing<MachineView> = {
  columns: {
    machine: (machine, isFull) => formatId(machine.id, isFull),
    ip: (machine) => machine.address,
    name: nameColumn,
    metadata: ({ metadata }) =>
      Object.keys(metadata)
        .sort()
        .map((key) => `${key}=${metadata[key]}`)
        .join(","),
    status: shownStatus,
    state: shownStatus,
    role: (machine) => machine.role ?? "-",
    units: (machine) => String(machine.units),
    member: (machine) => machine.member ?? "-",
    fence: ({ fence }) => (fence === null ? "-" : fence.run.kind === "agent" ? fence.run.name : "command"),
    memory: ({ reserved, capacity }) =>
      `${formatSize(reserved?.memoryBytes ?? 0)}/${capacity ? formatSize(capacity.memoryBytes) : "?"}`,
    cpu: ({ reserved, capacity }) => `${formatCpu(reserved?.cpuMilli ?? 0)}/${capacity?.cpus ?? "?"}`,
    fingerprint: (machine) => machine.fingerprint,
  },
  fields: "machine,ip,metadata",
  rows: async (client) => [...(await client.machines()).machines],
  order: (machine) => machine.id,
  toJson: (machine) => ({
    machine: machine.id,
    ip: machine.address,
    name: machine.name ?? null,
    port: machine.port,
    user: machine.user,
    metadata: machine.metadata,
    status: machine.status,
    reason: machine.statusReason,
    boot: machine.bootId,
    member: machine.member,
    role: machine.role,
    units: machine.units,
    fingerprint: machine.fingerprint,
    exclusive: machine.isExclusiveCapable,
    fence: machine.fence,
    drain: machine.drain ?? null,
    capacity: machine.capacity ?? null,
    reserved: machine.reserved ?? null,
  }),
  notes: machineNotes,
};

/** fleet removes an absent machine from the list. Here it stays in the list, so a warning says that it is absent. */
export function machineNotes(machines: readonly MachineView[]): string[] {
  return machines
    .filter((machine) => shownStatus(machine) !== "ready")
    .map((machine) => {
      const why = machine.isRebooting
        ? "run flotillactl machine reboot --status to see the progress"
        : machine.drain
          ? drainReason(machine.drain)
          : machine.statusReason;
      const reason = why === null ? "" : `: ${why}`;
      return `Warning: machine ${callMachine(machine)} is ${shownStatus(machine)}${reason}`;
    });
}

export const define = (command: Command): void => addListing(command, listing);
