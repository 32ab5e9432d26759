// Before an upgrade, bootstrap names the services that will behave differently. One difference stops it: a service with
// snapshots used to fail over within a limit that its interval implied, and will wait for its machine unless the user
// has stated a limit. An upgrade must not make that choice for the user, in either direction.

import type { Client } from "../api/client/client.ts";
import { readFormat } from "../api/client/format.ts";
import { decodeBackup } from "../core/cluster/snapshot-file.ts";
import type { ClusterState } from "../core/cluster/state.ts";
import { formats, supports } from "../core/format.ts";
import { createView, type View } from "../core/schedule/view.ts";
import { parseUnit } from "../core/unit/unit.ts";
import { usualLossLimit } from "../features/datasets/setup/loss-limit.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import type { Run } from "./run.ts";
import { findServiceChanges, servicesWithoutLimit } from "./service-changes.ts";

const hint = `at the top of cluster.toml, write max_data_loss = "${usualLossLimit}" to keep failing over and lose at most that much, or max_data_loss = "0" to wait for a failed machine; then run bootstrap again`;

/** The cluster as this version's leader will see it once bootstrap has finished. */
const viewAfterUpgrade = ({ file }: Run, state: ClusterState): View =>
  createView({ ...state, format: formats.max, maxDataLoss: file.max_data_loss ?? null }, parseUnit);

function reportChanges({ report }: Run, view: View): void {
  for (const { unit, change } of findServiceChanges(view)) {
    report.warn("cluster", { unit, message: `${unit} ${change}` });
  }
}

function describeMissingLimit(view: View): string | undefined {
  const names = servicesWithoutLimit(view);
  return names.length === 0 || view.state.maxDataLoss !== null
    ? undefined
    : `these services would no longer fail over, because that loses writes and no limit is stated: ${names.join(", ")}`;
}

/** @throws FlotillaError `loss-limit-missing` */
export async function previewUpgrade(run: Run, client: Client): Promise<void> {
  let problem: string | undefined;
  try {
    if (supports(await readFormat(client), "loss-limit")) return;

    const view = viewAfterUpgrade(run, decodeBackup(await client.snapshot(), "the cluster's snapshot").state);
    reportChanges(run, view);
    problem = describeMissingLimit(view);
  } catch (error) {
    run.signal.throwIfAborted();
    const message = `cannot check which services will behave differently: ${describeError(error)}`;
    if (run.file.max_data_loss === undefined) problem = message;
    else run.report.warn("cluster", { message, hint: "follow the upgrade steps in docs/changelog.md" });
  }

  if (problem !== undefined) {
    throw new FlotillaError("loss-limit-missing", `the upgrade has not begun; ${problem}`, { hint });
  }
}

/** A restore or a rescue ends an outage, and nothing is lost without the key, so it goes on. */
export function previewRestore(run: Run): void {
  const state = run.restore?.state;
  if (!state) return;

  const isUpgrade = !supports(state, "loss-limit");
  if (!isUpgrade && state.maxDataLoss === null) return;

  const view = viewAfterUpgrade(run, state);
  if (isUpgrade) reportChanges(run, view);

  const message = describeMissingLimit(view);
  if (message !== undefined) run.report.warn("cluster", { message, hint });
}
