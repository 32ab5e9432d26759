import { z } from "zod";
import type { Bus } from "../dbus/bus.ts";
import { isVariant, parseBody, type Variant } from "../dbus/value.ts";

/** A shutdown as PID 1 sees it. logind does not announce every shutdown, and stops before the shutdown ends. */
export interface SystemState {
  isStopping(): Promise<boolean>;
  /** Calls `listener` when the answer of `isStopping` may have changed. */
  onShutdownJob(listener: () => void): void;
}

const stateSchema = z.tuple([z.custom<Variant>(isVariant)]);

export const systemStateOver = (bus: Bus, manager: { path: string; interface: string }): SystemState => ({
  isStopping: async () => {
    const args = [manager.interface, "SystemState"];
    const call = { path: manager.path, interface: "org.freedesktop.DBus.Properties", member: "Get", args };
    return parseBody(stateSchema, await bus.call(call), "SystemState")[0].value === "stopping";
  },
  onShutdownJob: (listener) =>
    bus.onSignal(({ member, path, body }) => {
      const isJob = path === manager.path && (member === "JobNew" || member === "JobRemoved");
      if (isJob && body()[2] === "shutdown.target") listener();
    }),
});
