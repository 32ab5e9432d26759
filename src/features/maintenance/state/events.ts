import type { OfMachine, Wording } from "../../../core/cluster/event-kinds.ts";

declare module "../../../core/cluster/event-kinds.ts" {
  interface EventFields extends RebootEvents {}
}

interface RebootEvents {
  reboots: { machines: readonly string[] };
  /** Without a reason, an operator has cancelled them. */
  "reboots-stopped": { reason: string | null };
  "reboot-turn": OfMachine & { isLock: boolean };
  "reboot-over": OfMachine & { outcome: "rebooted" | "released" | "stopped" | "cancelled" };
}

export const rebootWording: Wording<keyof RebootEvents> = {
  reboots: ({ machines }) => `rolling reboot started: ${machines.map((id) => `machine ${id}`).join(", ")}`,
  "reboots-stopped": ({ reason }) => `rolling reboot stopped: ${reason ?? "cancelled by an operator"}`,
  "reboot-turn": ({ machine, isLock }) =>
    `draining machine ${machine} for a reboot${isLock ? " at the request of its update agent" : ""}`,
  "reboot-over": ({ machine, outcome }) => `machine ${machine} ${rebootOutcomes[outcome]}`,
};

const rebootOutcomes = {
  rebooted: "has rebooted",
  released: "released the reboot slot without rebooting",
  stopped: "lost the reboot slot",
  cancelled: "lost the reboot slot: cancelled by an operator",
};
