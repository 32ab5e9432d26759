import type { MachineView } from "../../src/api/contract/machine.ts";
import type { EventView } from "../../src/api/contract/member.ts";
import type { UnitView } from "../../src/api/contract/unit.ts";

// A made-up cluster, as members send it.

export const machineView = (n: number, more: Partial<MachineView> = {}): MachineView => ({
  id: n.toString(16).padStart(32, "a"),
  address: `192.0.2.${n}`,
  name: `w${n}`,
  port: 22,
  user: "root",
  metadata: {},
  status: "ready",
  statusReason: null,
  bootId: "b",
  fingerprint: "SHA256:x",
  member: null,
  role: null,
  units: 0,
  isExclusiveCapable: true,
  clockRatePpm: 1000,
  fence: null,
  takeoverInMs: null,
  drain: null,
  capacity: null,
  reserved: { memoryBytes: 0, cpuMilli: 0 },
  ...more,
});

export const unitView = (name: string, on?: MachineView, more: Partial<UnitView> = {}): UnitView => {
  const machine = on ? { id: on.id, address: on.address, name: on.name } : null;
  return {
    name,
    hash: "",
    description: "",
    type: name.slice(name.lastIndexOf(".") + 1),
    isGlobal: false,
    isTemplate: false,
    isExclusive: false,
    desired: "launched",
    current: "launched",
    machine,
    movingTo: null,
    observed: machine ? [{ machine, load: "loaded", active: "active", sub: "running", start: "done" }] : [],
    reasons: [],
    health: null,
    rests: null,
    pending: null,
    isDestroyed: false,
    ...more,
  };
};

let index = 0;

export const eventView = (
  at: number,
  kind: string,
  message: string,
  about: Partial<EventView> = {},
): EventView => ({
  index: ++index,
  id: `${index}.0`,
  at,
  kind,
  message,
  ...about,
});
