// Declares the options of a unit file that control its rollouts.

import type { OptionHooks } from "../../core/unit/hooks.ts";
import { type FlotillaOption, readOption } from "../../core/unit/option.ts";
import { parseBoolean, parseTimeSpan } from "../../core/unit/values.ts";

declare module "../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** How long a new revision must run before it is accepted, in milliseconds. */
    readonly minHealthyMs: number | undefined;
    readonly rollsBack: boolean | undefined;
  }
}

export function upToAnHour(text: string): number | undefined {
  const ms = parseTimeSpan(text);
  return ms !== undefined && ms <= 3_600_000 ? ms : undefined;
}

const options: readonly FlotillaOption[] = [
  {
    name: "MinHealthyTime",
    value: "TIME",
    example: "MinHealthyTime=30s (at most 1h)",
    meaning:
      "How long a new revision of a running unit must stay ready before it is accepted, at most 1h. If it fails earlier, it is " +
      "rolled back; in a rollout, so are the template and all instances that have changed. Default: 5s for the first instance of a " +
      "template that gets a new definition, or the first machine in the rollout of a global service, and 1s otherwise.",
    read: (ctx) => ({ minHealthyMs: readOption(ctx, "MinHealthyTime", upToAnHour) }),
  },
  {
    name: "AutoRollback",
    value: "BOOLEAN",
    example: "AutoRollback=no",
    meaning:
      "With no, a new revision that fails is kept, as are the units that changed with it, and its rollout ends there. With yes, " +
      "it is rolled back even if it may have migrated data. The rollout of a global service is always reverted. Default: it is " +
      "rolled back unless a job that it waits for has changed and run, or it has a new program and its data have changed.",
    read: (ctx) => ({ rollsBack: readOption(ctx, "AutoRollback", parseBoolean) }),
  },
];

export const hooks: OptionHooks = { options };
