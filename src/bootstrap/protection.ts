// Warns if an upgrade leaves a unit unable to fail over.
//
// A new release may judge unchanged units differently, so an upgrade compares the result of `ready` before and after.

import type { Client } from "../api/client/client.ts";
import { describeLostProtection } from "../features/readiness/commands/report.ts";
import type { ReadyAnswer } from "../features/readiness/routes/contract.ts";
import { sleep } from "../util/clock.ts";
import { describeError } from "../util/error.ts";
import type { Run } from "./run.ts";

/** A new leader has to check ports, health and replicas before its answer is final. */
const SETTLING_MS = 30_000;
const POLL_MS = 2_000;

/** A cluster that cannot answer must still be upgraded, so that draws only a warning. */
export async function askReady(run: Run, client: Client): Promise<ReadyAnswer | undefined> {
  run.progress("checking which services would survive the loss of a machine");
  try {
    return await client.call("GET /v1/ready", { query: { look: true } });
  } catch (error) {
    run.signal.throwIfAborted();
    run.report.warn("cluster", {
      message: `cannot check whether the upgrade affects failover: ${describeError(error)}`,
      hint: "run flotillactl ready after the upgrade",
    });

    return undefined;
  }
}

export async function reportLostProtection(run: Run, client: Client, before: ReadyAnswer): Promise<void> {
  const findLosses = async (): Promise<string[]> => {
    const after = await askReady(run, client);
    return after ? describeLostProtection(before, after) : [];
  };

  const settledAtMs = run.clock.now() + SETTLING_MS;
  let losses = await findLosses();
  while (losses.length > 0 && run.clock.now() < settledAtMs) {
    await sleep(run.clock, POLL_MS);
    losses = await findLosses();
  }

  for (const loss of losses) {
    run.report.warn("cluster", {
      message: `after the upgrade, ${loss}`,
      hint: "run flotillactl ready to see whether this lasts, and read the changelog for the new rules",
    });
  }
}
