// The warnings that a user gets on submitting a service whose data would not survive a failover. Each names the
// directory or the setting, and the change to the unit file that would help. ../decisions/data-loss.ts finds the
// directories.

import type { UnitWarning } from "../../../core/leader/requests/hooks.ts";
import { isEndless } from "../../../core/lease/bound.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import { failoverDelayMs } from "../../../core/schedule/exclusive.ts";
import type { View } from "../../../core/schedule/view.ts";
import { contextOf, lastOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { describeDirectory, directoriesLostInFailover, isDisposable } from "../decisions/data-loss.ts";
import { maxDataLossMs, statedLimitMs } from "../decisions/loss-limit.ts";
import { remedyForUnsaved } from "../decisions/saved-directories.ts";
import { isRestored } from "../decisions/spec.ts";
import { remedyForState } from "../decisions/state-remedies.ts";

/**
 * One warning for each directory that is lost although the service stays with its state: a container's own files, a directory
 * that a replica set does not replicate, or one of Data= that is not saved. `isPlanned`: the catalog has the new definition,
 * but not yet the units that will be derived from its Data=.
 */
export function warningsOfState(catalog: Catalog, unit: Unit, isPlanned: boolean): UnitWarning[] {
  if (isDisposable(catalog, unit.name)) return [];

  return directoriesLostInFailover(catalog, unit.name).flatMap((directory) => {
    const { kind, line, text } = directory;
    if (kind === "data") {
      const message = `${text} is not saved: ${remedyForUnsaved(catalog, unit.name, text)}`;
      return isPlanned ? [] : { line, message };
    }

    if (kind !== "container" && !unit.flotilla.primary) return [];

    const fate = kind === "container" ? "is lost at every start" : "is not replicated";
    const remedy = remedyForState(catalog, unit, [directory]);
    return { line, message: `${describeDirectory(directory)} ${fate}; ${remedy}` };
  });
}

/** A service that is cut off may write throughout its lease and its delay, and those writes count as lost. */
export function warningsOfDelay(view: View, { name }: Unit): UnitWarning[] {
  if (!isRestored(view, name)) return [];

  const [delayMs, limitMs] = [failoverDelayMs(view, name), maxDataLossMs(view, name)];
  const leaseMs = view.state.lease.ttlMs + view.state.lease.graceMs;
  if (limitMs === 0 || isEndless(delayMs) || delayMs + leaseMs < limitMs) return [];

  const message = `the failover delay of ${delayMs / 1000} s and the lease of ${leaseMs / 1000} s use up the data loss limit of ${limitMs / 1000} s, so a failover will wait for flotillactl data accept-loss; lower FailoverDelay= or raise MaxDataLoss=`;
  return [{ line: 1, message }];
}

/** A dry run has no derived units yet, so Data= counts too. With one machine, there is no failover to choose. */
export function warningsOfMissingLimit(view: View, unit: Unit): UnitWarning[] {
  const { data } = unit.flotilla;
  const hasSnapshots = data ? data.volumeBytes === undefined : isRestored(view, unit.name);
  if (!hasSnapshots || view.state.machines.size < 2 || statedLimitMs(view, unit.name) !== undefined)
    return [];

  const message =
    "if its machine dies, the service waits for it, because a failover would lose the writes since the last snapshot; " +
    'to fail over automatically, set MaxDataLoss=, or max_data_loss = "5min" in cluster.toml and run flotillactl bootstrap; ' +
    'max_data_loss = "0" confirms the wait';
  return [{ line: lastOf(contextOf(unit), "X-Flotilla", "Data")?.line ?? 1, message }];
}
