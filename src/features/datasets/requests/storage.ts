// When a service with Data= is submitted, the leader must choose where its data lie (in the pool, on a synchronous
// volume, or at the declared path), and whether btrfs or restic replicates them. This file makes that choice, for which
// it may ask the machines. Existing data keep their place and method. ../scripts/derived-units.ts writes the choice
// into the service's backup and restore units.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { mapAsIf } from "../../../core/leader/requests/checks.ts";
import { isChange } from "../../../core/leader/requests/given-unit.ts";
import { TURN_UNITS } from "../../../core/leader/requests/turns.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow, normalizePath } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { findFiles } from "../controller/first-starts.ts";
import {
  type Answers,
  type Ask,
  areAllFound,
  createPatientAsk,
  isUnanswered,
} from "../controller/storage-questions.ts";
import { decideFirstStart, searchFor } from "../decisions/first-start.ts";
import {
  formerLayout,
  isInPool,
  layoutForVolume,
  layoutWithoutPool,
  poolLayout,
  refuseRelocation,
  whyNotMounted,
} from "../decisions/layout.ts";
import { savedDirectories } from "../decisions/saved-directories.ts";
import { derivedNames, poolDirectory, type StandbyMethod } from "../options/data.ts";
import type { DataStorage } from "../scripts/derived-units.ts";
import type { DatasetPaths } from "../state/dataset.ts";

interface Choice extends DataStorage {
  readonly warning: string | undefined;
}

/**
 * Chooses the layout of the data of each changed unit, and resolves DataStandby=yes. The derived units then record the choice.
 * @throws FlotillaError `machine-away`, `data-layout`, `data-relocated`, `pool-missing`
 */
export async function chooseDataStorage(
  leader: Leader,
  units: readonly Unit[],
  unchanged: ReadonlySet<Unit>,
  intoPool: boolean,
): Promise<ReadonlyMap<string, Choice>> {
  const { view } = leader;
  const undecided = units.filter(({ flotilla }) => flotilla.data?.standby === "yes");
  const poolQuestion = `pool ${poolDirectory}`;

  const ask = createPatientAsk(leader, [
    poolQuestion,
    ...undecided.map(
      (unit) => `subvolume ${layoutWithoutPool(savedDirectories(view.catalog, unit, undefined)).directory}`,
    ),
  ]);

  const chosen = new Map<string, Choice>();
  for (const [index, unit] of units.entries()) {
    if ((index + 1) % TURN_UNITS === 0) await new Promise(setImmediate);
    if (unchanged.has(unit)) continue;

    refuseRelocation(view, unit);
    const { name, flotilla } = unit;
    if (!flotilla.data) continue;

    const { directories: declared, standby, repository } = flotilla.data;
    const former = formerLayout(view, name, declared);
    const directories = savedDirectories(view.catalog, unit, former);
    refuseRepositoryInside(name, repository, directories);

    const obstacle = whyNotMounted(view, units, directories);
    const forVolume = layoutForVolume(view, unit, former, directories);
    if (forVolume && intoPool) throw layoutError(name, "they are on a synchronous volume", true);
    if (forVolume && obstacle !== undefined) {
      throw new FlotillaError("data-layout", `the data cannot be on a synchronous volume: ${obstacle}`, {
        at: name,
      });
    }

    if (obstacle !== undefined && (intoPool || directories.length > 1 || former?.mounts)) {
      throw layoutError(name, obstacle, intoPool);
    }

    const isMovable = !forVolume && obstacle === undefined && (!former || (intoPool && !isInPool(former)));
    const pools = isMovable && (await ask(unit, poolQuestion));
    const lacking =
      pools && !former
        ? await whyPoolIsNeeded(ask, unit, pools, poolLayout(view, name, directories))
        : undefined;
    const isPooled = pools && (areAllFound(pools) || lacking !== undefined);
    if (intoPool && isMovable && !isPooled) throw poolMissing(name);

    const paths: DatasetPaths =
      forVolume ??
      (isPooled
        ? poolLayout(view, name, directories)
        : former?.mounts
          ? { directory: former.directory, mounts: directories }
          : layoutWithoutPool(directories));

    const kept = isPooled ? "btrfs" : former && formerMethod(view, name, former.directory);
    const method = standby === "yes" ? (kept ?? (await probeMethod(ask, unit, paths))) : standby;

    const warning =
      pools && isUnanswered(pools)
        ? `no eligible machine responded, so the data are kept outside the pool; if the machines have one, run flotillactl data import ${name}`
        : former && former.directory !== paths.directory
          ? `the data move from ${former.directory} to ${paths.directory}, and are mounted at their declared paths`
          : lacking;

    const poolIntervalMs =
      method === "btrfs" && isInPool(paths) ? (view.state.poolIntervalMs ?? undefined) : undefined;
    chosen.set(name, { paths, standby: method, poolIntervalMs, warning });
  }

  return chosen;
}

/** The data of an earlier cluster stay in their pool, although some machines have none. Outside it, the service would lose them. */
async function whyPoolIsNeeded(
  ask: Ask,
  unit: Unit,
  pools: Answers,
  { directory }: DatasetPaths,
): Promise<string | undefined> {
  if (pools.found.length === 0 || pools.missing.length === 0) return undefined;

  const [holder] = (await ask(unit, `contents ${directory}`)).found;
  const others = pools.missing.map(callByAddress).join(", ");
  return (
    holder &&
    `its data are in the pool of ${callByAddress(holder)}, so it can neither run on nor replicate to ${others}; set pool or witness in cluster.toml, and run flotillactl bootstrap`
  );
}

/**
 * Refuses a new service whose files the first start could not choose.
 * @throws FlotillaError `data-ambiguous`
 */
export async function checkExistingFiles(
  leader: Leader,
  units: readonly Unit[],
  storages: ReadonlyMap<string, Choice>,
): Promise<void> {
  const { view } = leader;

  const isNew = (unit: Unit): boolean =>
    unit.ownState.length > 0 &&
    isChange(view, unit) &&
    !formerLayout(view, unit.name, unit.flotilla.data?.directories ?? []);

  const names = units.filter(isNew).map(({ name }) => name);
  if (names.length === 0) return;

  const searches = (
    await mapAsIf(
      leader,
      units,
      names,
      (name, planned) => searchFor(planned, name, storages.get(name)?.paths) ?? [],
    )
  ).flat();
  if (searches.length === 0) return;

  const findings = await findFiles(leader, searches);
  await mapAsIf(leader, units, searches, (search, planned) => {
    const { conflict } = decideFirstStart(planned, search, findings);
    if (conflict) {
      throw new FlotillaError("data-ambiguous", conflict.message, { at: search.unit, hint: conflict.hint });
    }
  });
}

/** The parser checks only the last directory, because a stored unit whose other directories were never checked must still parse. */
function refuseRepositoryInside(
  at: string,
  repository: string | undefined,
  directories: readonly string[],
): void {
  const path = repository && normalizePath(repository);
  const outer = path && directories.find((directory) => isBelow(path, directory));
  if (outer) {
    throw new FlotillaError("data-layout", `the repository is inside the data directory ${outer}`, {
      at,
      hint: "choose a location that every machine can reach",
    });
  }
}

/** A dataset keeps its method, also after a destroy: the other method cannot read its replica. */
function formerMethod(
  { catalog, state }: View,
  service: string,
  directory: string,
): StandbyMethod | undefined {
  const { backup, backupDirectory } = catalog.get(derivedNames(service).backup)?.flotilla ?? {};
  if (backup?.isForMachine && backupDirectory === directory) return backup.repository ? "restic" : "btrfs";

  const { copy, paths } = state.newestData.get(service) ?? {};
  if (!copy || paths?.directory !== directory) return undefined;
  return paths.repository ? "restic" : "btrfs";
}

/** btrfs needs every connected machine that could run the service to support it. */
async function probeMethod(ask: Ask, unit: Unit, { directory }: DatasetPaths): Promise<StandbyMethod> {
  const answers = await ask(unit, `subvolume ${directory}`);
  if (!isUnanswered(answers)) return areAllFound(answers) ? "btrfs" : "restic";

  throw new FlotillaError(
    "machine-away",
    "cannot choose how to replicate the data: no machine that can run the service responds",
    {
      at: unit.name,
      hint: "check the machines and their metadata with flotillactl list-machines, and try again",
    },
  );
}

const layoutError = (at: string, obstacle: string, intoPool: boolean): FlotillaError =>
  intoPool
    ? new FlotillaError("data-layout", `the data cannot move into the pool: ${obstacle}`, { at })
    : new FlotillaError("data-layout", `the data directories cannot be saved as one: ${obstacle}`, {
        at,
        hint: "declare their common parent in a single Data= line",
      });

const poolMissing = (at: string): FlotillaError =>
  new FlotillaError("pool-missing", "not every machine that can run the service has a mounted pool", {
    at,
    hint: "set pool in cluster.toml and run flotillactl bootstrap, or restrict the service with MachineMetadata=",
  });
