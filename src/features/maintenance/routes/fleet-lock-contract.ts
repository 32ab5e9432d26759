import { z } from "zod";

/** What an updater says of itself by the FleetLock protocol. */
export const fleetLockRequest = z.object({
  client_params: z.object({
    id: z.string().min(1).describe("Zincati's node ID, or the ID, name or address of the machine"),
    group: z
      .string()
      .regex(/^[a-zA-Z0-9.-]+$/)
      .describe("ignored: the whole cluster has a single reboot slot"),
  }),
});
