import { z } from "zod";
import { machineRef, type Of } from "../../../api/contract/words.ts";
import { attachmentBytesMax, attachmentsMax } from "../../../core/unit/attachment.ts";

/** A plain file name, or a drop-in with its folder: `web.container.d/10-x.conf`. */
const fileName = z
  .string()
  .max(255)
  .regex(/^[A-Za-z0-9_@][A-Za-z0-9_.@-]*(\.d\/[A-Za-z0-9_@+-][A-Za-z0-9_.@+-]*\.conf)?$/);

export const quadletRequest = z.strictObject({
  files: z
    .array(z.strictObject({ name: fileName, text: z.string().max(attachmentBytesMax) }))
    .min(1)
    .max(attachmentsMax)
    .describe("Quadlet files that belong together, and their drop-ins"),
});
export const quadletAnswer = z.strictObject({
  machine: machineRef.describe("the machine on which podman generated the units"),
  units: z.array(
    z.strictObject({
      name: z.string(),
      source: z.string(),
      text: z.string().describe("the unit file, ready to be submitted"),
    }),
  ),
  messages: z.array(z.string()).describe("messages from the generator"),
});
export type QuadletAnswer = Of<typeof quadletAnswer>;
