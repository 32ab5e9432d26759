// Before the storage format with max_data_loss, a service with snapshots fails over within a limit that its interval
// implies. From then on it waits for its machine unless the user has stated a limit. An upgrade must not make that
// choice for the user, in either direction.

import type { Client } from "../api/client/client.ts";
import { readFormat } from "../api/client/format.ts";
import { parseKnown } from "../api/client/known-unit.ts";
import { supports } from "../core/format.ts";
import { createCatalog } from "../core/schedule/catalog.ts";
import { parseUnit, type Unit } from "../core/unit/unit.ts";
import { ownLimitMs } from "../features/datasets/decisions/loss-limit.ts";
import { specOf } from "../features/datasets/decisions/spec.ts";
import { usualLossLimit } from "../features/datasets/setup/loss-limit.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import type { Run } from "./run.ts";

const hint = `at the top of cluster.toml, write max_data_loss = "${usualLossLimit}" to keep failing over and lose at most that much, or max_data_loss = "0" to wait for a failed machine; then run bootstrap again`;

/** The template of the proxy wrote this limit by itself, and the next `apply` removes it. */
const TEMPLATE_LIMIT = "is simply issued again.\nMaxDataLoss=infinity\n";

function describeReliance(units: readonly Unit[]): string | undefined {
  const catalog = createCatalog();
  for (const unit of units) catalog.set(unit);

  const names = units
    .filter(({ name }) => specOf(catalog, name).protection === "snapshots")
    .filter(({ name, text }) => ownLimitMs(catalog, name) === undefined || text.includes(TEMPLATE_LIMIT))
    .map(({ name }) => name);

  return names.length === 0
    ? undefined
    : `these services would no longer fail over, because that loses writes and no limit is stated: ${names.join(", ")}`;
}

/** @throws FlotillaError `loss-limit-missing` */
export async function expectStatedLimits(run: Run, client: Client): Promise<void> {
  if (run.file.max_data_loss !== undefined) return;

  const findProblem = async (): Promise<string | undefined> => {
    if (supports(await readFormat(client), "loss-limit")) return undefined;

    const { units } = await client.units({ text: true });
    return describeReliance(units.filter(({ isDestroyed }) => !isDestroyed).map(parseKnown));
  };

  const problem = await findProblem().catch((error: unknown) => {
    run.signal.throwIfAborted();
    return `cannot check whether services need a data loss limit: ${describeError(error)}`;
  });

  if (problem !== undefined) {
    throw new FlotillaError("loss-limit-missing", `the upgrade has not begun; ${problem}`, { hint });
  }
}

/** A restore or a rescue ends an outage, and nothing is lost without the key, so it goes on. */
export function warnOfUnstatedLimits({ file, restore, report }: Run): void {
  if (!restore || file.max_data_loss !== undefined) return;

  const { state } = restore;
  if (supports(state, "loss-limit") && state.maxDataLoss === null) return;

  const units = [...state.units.values()].map(({ name, text, files }) => parseUnit(name, text, name, files));
  const message = describeReliance(units);
  if (message !== undefined) report.warn("cluster", { message, hint });
}
