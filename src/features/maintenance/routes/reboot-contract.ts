import { z } from "zod";
import {
  acceptDataLoss,
  flag,
  instant,
  leftBehind,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/words.ts";

// The part of the contract about machines that are rebooted one after the other.

export const rebootPlanQuery = z.object({
  machines: z.string().optional().describe("comma-separated machine IDs; default: all machines"),
  needed: flag.default(false).describe("1: only machines that report that they need a reboot"),
});
export const rebootPlanAnswer = z.strictObject({
  revision,
  obstacle: z
    .string()
    .nullable()
    .describe("why no machine can be rebooted now; null if there is no obstacle"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        need: z.string().nullable().describe("why the machine needs a reboot; null if not checked"),
        groups: z.array(
          z.strictObject({
            units: z.array(unitName),
            to: machineRef
              .nullable()
              .describe("the machine that the units would move to; null if there is no target"),
            reason: z.string().nullable().describe("why the units cannot move"),
            dataLoss: z
              .array(z.string())
              .optional()
              .describe("the data that the move would lose; absent if nothing is lost"),
            leftBehind,
          }),
        ),
      }),
    )
    .describe("the machines, in reboot order"),
});
export const rebootRequest = z.strictObject({
  machines: z.array(z.string()).min(1).describe("machine IDs, in reboot order"),
  mayInterrupt: z
    .boolean()
    .default(false)
    .describe(
      "true: units that cannot move are down while their machine reboots; false: such units stop the rolling reboot",
    ),
  acceptDataLoss,
});
export const rebootsAnswer = z.strictObject({
  revision,
  turn: z
    .strictObject({
      machine: machineRef,
      step: z
        .enum(["leaving", "rebooting", "settling"])
        .describe(
          "`leaving`: the machine is being drained; `settling`: the machine is back, but the cluster is not healthy yet",
        ),
      isLock: z
        .boolean()
        .describe("true if the machine's update agent requested the slot and performs the reboot"),
    })
    .nullable()
    .describe("the machine that holds the reboot slot; null if the slot is free"),
  round: z
    .strictObject({
      startedAt: instant,
      left: z.array(machineRef),
      done: z.array(machineRef),
      isOn: z.boolean(),
      stopped: z.string().nullable().describe("why the rolling reboot ended early; null otherwise"),
    })
    .nullable()
    .describe("the current or most recent rolling reboot; null if there has been no rolling reboot"),
  waitsFor: z
    .string()
    .nullable()
    .describe("the condition that the next step is waiting for; null if it is not waiting"),
});

export type RebootPlanAnswer = Of<typeof rebootPlanAnswer>;
export type RebootsAnswer = Of<typeof rebootsAnswer>;
