import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { sleep } from "../../../util/clock.ts";
import type { CheckResult } from "../scripts.ts";

const POLL_MS = 50;

/** A working connection brings a clock reading at least every 2 s. A shorter blackout costs one failed check at most. */
const GAP_MS_MAX = 2_500;

/**
 * Makes a check over the machine's connection. Returns undefined if there is none, or if the check timed out while the machine
 * itself was silent, which says nothing about the unit.
 */
export async function unlessCutOff(
  { clock, controllers }: LeaderContext,
  machine: string,
  check: (link: MachineLink) => Promise<CheckResult>,
): Promise<CheckResult | undefined> {
  const link = controllers.get(machine)?.link;
  if (!link) return undefined;

  const result = await check(link);
  if (result.kind !== "bad" || !result.isSilent) return result;

  const heardMs = link.reading.receivedAtMs;
  while (link.reading.receivedAtMs === heardMs) {
    if (controllers.get(machine)?.link !== link) return undefined;
    await sleep(clock, POLL_MS);
  }

  return link.reading.receivedAtMs - heardMs > GAP_MS_MAX ? undefined : result;
}
