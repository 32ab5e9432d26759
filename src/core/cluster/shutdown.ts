import type { MachineRecord } from "./state.ts";

export const shuttingDown = { status: "draining", statusReason: "shutting down" } as const;
/** The reason for which a machine is suspect after it announced a shutdown. */
export const hasShutDown = "it has shut down";

/** Whether the machine was shutting down when a leader last reached it. */
export const isShuttingDown = ({ status, statusReason }: MachineRecord): boolean =>
  status === "draining" || statusReason === hasShutDown;
