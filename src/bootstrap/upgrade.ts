// What bootstrap says before it upgrades the members. None of it refuses the upgrade, which may be the remedy.

import type { Client } from "../api/client/client.ts";
import { recommendEarlyoom } from "../features/memory/setup/earlyoom.ts";
import { clientOf } from "./authority.ts";
import { withoutFailed } from "./run.ts";
import { warnIfUnstable } from "./stability.ts";
import type { Pass } from "./step.ts";
import { membersAmong, type TargetMachine } from "./survey.ts";

/** A client of the members that run another release; undefined if there are none. */
export function clientOfOutdated(pass: Pass, targets: readonly TargetMachine[]): Client | undefined {
  const [first, ...others] = withoutFailed(pass, membersAmong(targets))
    .filter(({ survey }) => survey.isActive && survey.release !== pass.release.name)
    .map(({ machine }) => machine);

  return first && clientOf(pass, pass.credentials, first, others);
}

export async function warnBeforeUpgrade(pass: Pass, targets: readonly TargetMachine[]): Promise<void> {
  const client = pass.isFirst && clientOfOutdated(pass, targets);
  if (!client) return;

  await warnIfUnstable(pass, client);
  recommendEarlyoom(pass);
}
