import { z } from "zod";
import { attachmentBytesMax, attachmentsMax } from "../../core/unit/attachment.ts";
import { UNITS_PER_REQUEST_MAX } from "./parts.ts";
import { unitName } from "./words.ts";

/** Longest unit file in characters; systemd itself refuses lines beyond 1 MiB. */
const maxUnitText = 1024 * 1024;

export const fileKind = z.enum(["drop-in", "file"]);
const givenFile = z.strictObject({
  kind: fileKind,
  name: z.string().min(1).max(255),
  text: z.string().max(attachmentBytesMax),
});

/** A unit as a client submits it. */
export const givenUnit = z.strictObject({
  name: unitName,
  text: z.string().max(maxUnitText),
  files: z
    .array(givenFile)
    .max(attachmentsMax)
    .optional()
    .describe(
      "drop-ins, and the files listed in File= and Secret=; if omitted, the unit keeps its stored files",
    ),
  filesOf: unitName
    .optional()
    .describe("a unit whose files this unit also receives, such as the template of an instance"),
  secretsOf: unitName
    .optional()
    .describe("a unit, possibly this unit, whose stored secrets are used where `files` omits them"),
  routesOf: z
    .array(unitName)
    .max(UNITS_PER_REQUEST_MAX)
    .optional()
    .describe("services or templates that the client will destroy, and whose routes this unit may declare"),
});
