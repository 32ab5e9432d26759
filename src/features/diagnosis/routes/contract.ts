// The schemas of the requests and answers for logs, health checks and resource usage. hooks.ts has their routes.

import { z } from "zod";
import { flag, machineRef, type Of, unitName } from "../../../api/contract/common.ts";
import { LOG_LINES_MAX } from "../../../api/contract/parts.ts";

export const logsQuery = z.object({
  unit: z.string().min(1).describe("comma-separated unit names"),
  machine: z.string().min(1).describe("the ID of the machine"),
  lines: z.coerce.number().int().min(1).max(LOG_LINES_MAX).default(10).describe("ignored with `follow`"),
  sinceUs: z.coerce
    .number()
    .int()
    .min(0)
    .default(0)
    .describe("the earliest time, in microseconds since the epoch on the machine's clock"),
  untilUs: z.coerce.number().int().min(0).optional().describe("the latest time, in the same form"),
  cursor: z
    .string()
    .regex(/^[\w=;]{1,300}$/)
    .optional()
    .describe(
      "the `cursor` of a line: that line and all later ones, oldest first; overrides `sinceUs` and `lines`",
    ),
  follow: flag.default(false).describe("1: all lines from `sinceUs` on, oldest first, and then new lines"),
  failures: flag.default(false).describe("1: include systemd's reports of failures"),
});

export interface LogLine {
  readonly unit: string;
  /** Microseconds since the epoch, on the machine's clock. */
  readonly timeUs: number;
  readonly message: string;
  /** Its position in the journal. Absent where a reader cannot resume. */
  readonly cursor?: string | undefined;
}

const checkFailure = z.strictObject({
  command: z.string().describe("the check; for a container, its own command"),
  reason: z.string(),
  output: z.array(z.string()).describe("the last lines that the command wrote"),
});

export type CheckFailure = Of<typeof checkFailure>;

export const checkAnswer = z.strictObject({
  failure: checkFailure.nullable().describe("null if the check passes, or the unit has none or does not run"),
  wasRun: z.boolean().describe("whether this request ran a command on the machine"),
});

export type CheckAnswer = Of<typeof checkAnswer>;

export const usageAnswer = z.strictObject({
  services: z.array(
    z.strictObject({
      unit: unitName,
      machine: machineRef,
      endpoints: z.array(z.string()).describe("the URLs of its routes, and its ports as HOST:PORT[/udp]"),
      restarts: z.int().optional().describe("automatic restarts since the last requested start"),
      uptimeS: z.int().optional().describe("absent unless the service runs"),
      cpuPercent: z.number().optional().describe("100 is one core"),
      memoryBytes: z.number().optional().describe("without the inactive file cache"),
    }),
  ),
  unreached: z
    .array(z.strictObject({ machine: machineRef, problem: z.string() }))
    .describe("the machines whose services have no measurements"),
});

export type UsageAnswer = Of<typeof usageAnswer>;
