import { z } from "zod";
import { acceptDataLoss, flag, instant, machineRef, type Of, revision, unitName } from "./words.ts";

// The part of the contract about machines that are rebooted one after the other.

export const rebootPlanQuery = z.object({
  machines: z.string().optional().describe("ids, separated by commas (default: every machine)"),
  needed: flag.default(false).describe("1: only machines that say that they need a reboot"),
});
export const rebootPlanAnswer = z.strictObject({
  revision,
  obstacle: z.string().nullable().describe("why none may go down now; null: nothing is in the way"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        need: z.string().nullable().describe("why it needs a reboot; null: it was not asked"),
        groups: z.array(
          z.strictObject({
            units: z.array(unitName),
            to: machineRef.nullable().describe("where they would go now; null: nowhere"),
            reason: z.string().nullable().describe("why they cannot leave"),
            dataLoss: z
              .array(z.string())
              .optional()
              .describe("the data that their move would lose; absent: none"),
          }),
        ),
      }),
    )
    .describe("in the order in which they would be rebooted"),
});
export const rebootRequest = z.strictObject({
  machines: z.array(z.string()).min(1).describe("ids, in the order in which they are rebooted"),
  mayInterrupt: z
    .boolean()
    .default(false)
    .describe("true: units that no other machine takes go down with theirs; false: they stop the reboots"),
  acceptDataLoss,
});
export const rebootsAnswer = z.strictObject({
  revision,
  turn: z
    .strictObject({
      machine: machineRef,
      step: z
        .enum(["leaving", "rebooting", "settling"])
        .describe("`leaving`: its units move away; `settling`: it is back, and not all is well yet"),
      isLock: z.boolean().describe("its updater has asked for the turn, and reboots it"),
    })
    .nullable()
    .describe("the one machine that may go down; null: none"),
  round: z
    .strictObject({
      startedAt: instant,
      left: z.array(machineRef),
      done: z.array(machineRef),
      isOn: z.boolean(),
      stopped: z.string().nullable().describe("why it ended early; null: it did not"),
    })
    .nullable()
    .describe("the last machines that were to be rebooted one after the other; null: there were none"),
  waitsFor: z.string().nullable().describe("what has to be well first; null: nothing"),
});

export type RebootPlanAnswer = Of<typeof rebootPlanAnswer>;
export type RebootsAnswer = Of<typeof rebootsAnswer>;
