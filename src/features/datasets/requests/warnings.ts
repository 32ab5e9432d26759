// The warnings that a user gets on submitting a service whose data would not survive a failover. Each names the
// directory or the setting, and the change to the unit file that would help. ../decisions/data-loss.ts finds the
// directories.

import type { UnitWarning } from "../../../core/leader/requests/hooks.ts";
import { isEndless } from "../../../core/lease/bound.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import { failoverDelayMs } from "../../../core/schedule/exclusive.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { contextOf, lastOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import {
  describeDirectory,
  directoriesLostInFailover,
  isDisposable,
  isWithin,
} from "../decisions/data-loss.ts";
import { maxDataLossMs, statedLimitMs } from "../decisions/loss-limit.ts";
import { remedyForUnsaved } from "../decisions/saved-directories.ts";
import { isRestored, requiredRestoreUnitOf } from "../decisions/spec.ts";
import type { StateDirectory } from "../options/state-directories.ts";

/**
 * One warning for each directory that a unit would lack after a failover. `isPlanned`: the catalog has the new definition, but not
 * yet the units that will be derived from its Data=.
 */
export function warningsOfState(catalog: Catalog, unit: Unit, isPlanned: boolean): UnitWarning[] {
  if (isDisposable(catalog, unit.name)) return [];

  const declared = unit.ownState.flatMap(({ kind, text }) => (kind === "data" ? text : []));
  return directoriesLostInFailover(catalog, unit.name)
    .filter((directory) => !isPlanned || !declared.some((path) => isWithin(directory, path)))
    .map((directory) => {
      const loss = `${describeDirectory(directory)} is on a local disk, so after a move or failover the unit starts without this data`;
      return { line: directory.line, message: `${loss}; ${remedyFor(catalog, unit, directory, declared)}` };
    });
}

function remedyFor(
  catalog: Catalog,
  unit: Unit,
  directory: StateDirectory,
  declared: readonly string[],
): string {
  const { kind, text, target = "" } = directory;
  if (kind === "data") return remedyForUnsaved(catalog, unit.name, text);
  if (unit.compose) {
    return "declare it replicated, shared or disposable in x-flotilla.paths; if the service only reads it, add :ro";
  }

  if (kind === "volume" || kind === "container") {
    // StateDirectory= would give the files back to root, whichever user the container has.
    const path = `/var/lib/${unit.name.replace(/\.service$/, "")}${target.replace(/[^\w.]+/g, "-")}`;
    const bind = `bind-mount a directory instead (Volume=${path}:${target}, or -v), with ExecStartPre=mkdir -p ${path} in [Service]`;
    return `${bind}, and ${howToCover(catalog, unit, path, declared)}`;
  }

  if (!text.startsWith("/")) {
    return "write its absolute path into the unit file, so that the cluster can check it";
  }

  const readOnly = kind === "bind" ? "; if the service only reads it, mount it read-only" : "";
  return `${howToCover(catalog, unit, text, declared)}${readOnly}`;
}

function howToCover(catalog: Catalog, unit: Unit, path: string, declared: readonly string[]): string {
  const { name, runsOnce, flotilla } = unit;
  const mount = `put it on a mount unit of the cluster (RequiresMountsFor=${path} in [Unit])`;
  if (flotilla.primary) return `keep it below ${flotilla.primary.data.directory}, which is replicated`;

  const inner = declared.find((one) => isBelow(one, path));
  if (inner !== undefined) return `replace Data=${inner} with Data=${path}`;
  if (flotilla.data) return `add Data=${path} to [X-Flotilla], or ${mount}`;

  const restoreUnit = requiredRestoreUnitOf(catalog, name);
  if (restoreUnit !== undefined) {
    return `keep it below the directory that ${restoreUnit} restores, or ${mount}`;
  }

  const disposable = "if the data is disposable, set MaxDataLoss=infinity";

  // Data= is not valid in these units.
  if (runsOnce || parseUnitName(name).template !== undefined) return `${mount}; ${disposable}`;
  return `add Data=${path} to [X-Flotilla], with DataStandby=yes or DataBackup=, or ${mount}; ${disposable}`;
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
