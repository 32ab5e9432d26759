import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { TURN_UNITS } from "../../../core/leader/requests/given-unit.ts";
import { unmatchedMetadata } from "../../../core/schedule/constraint.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow, normalizePath } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { formerLayout, isInPool, poolLayout, refuseRelocation, whyNotMounted } from "../decisions/layout.ts";
import { derivedNames, poolDirectory, type StandbyMethod } from "../options/data.ts";
import type { DataStorage } from "../scripts/derived-units.ts";
import type { DatasetPaths } from "../state/datasets.ts";

/** The connected machines that could run a unit, by their answer to a question of start-check.sh. */
interface Answers {
  readonly found: readonly MachineRecord[];
  readonly missing: readonly MachineRecord[];
}

type Ask = (unit: Unit, question: string) => Promise<Answers>;

/**
 * Chooses the layout of the data of each changed unit, and resolves DataStandby=yes. The derived units then record the choice.
 * @throws FlotillaError `machine-away`, `data-layout`, `data-relocated`, `pool-missing`
 */
export async function chooseDataStorage(
  leader: Leader,
  units: readonly Unit[],
  unchanged: ReadonlySet<Unit>,
  intoPool: boolean,
): Promise<ReadonlyMap<string, DataStorage>> {
  const { view } = leader;
  const undecided = units.filter(({ flotilla }) => flotilla.data?.standby === "yes");
  const ask = createAsk(
    leader,
    undecided.map(({ flotilla }) => `subvolume ${flotilla.data?.directory}`),
  );
  const chosen = new Map<string, DataStorage>();
  for (const [index, unit] of units.entries()) {
    if ((index + 1) % TURN_UNITS === 0) await new Promise(setImmediate);
    if (unchanged.has(unit)) continue;
    refuseRelocation(view, unit);
    const { name, flotilla } = unit;
    if (!flotilla.data) continue;
    const { directories, directory, standby, repository } = flotilla.data;
    refuseRepositoryInside(name, repository, directories);
    const former = formerLayout(view, name, directories);
    const obstacle = whyNotMounted(view, units, directories);
    if (obstacle !== undefined && (intoPool || directories.length > 1 || former?.mounts))
      throw layoutError(name, obstacle, intoPool);
    const isMovable = obstacle === undefined && (!former || (intoPool && !isInPool(former)));
    const isPooled = isMovable && areAllFound(await ask(unit, `pool ${poolDirectory}`));
    if (intoPool && isMovable && !isPooled) throw poolMissing(name);
    const paths: DatasetPaths = isPooled
      ? poolLayout(view, name, directories)
      : former?.mounts
        ? { directory: former.directory, mounts: directories }
        : directories.length > 1
          ? { directory: `${directory}.dataset`, mounts: directories }
          : { directory };
    const kept = isPooled ? "btrfs" : former && formerMethod(view, name, former.directory);
    const method = standby === "yes" ? (kept ?? (await probeMethod(ask, unit, paths))) : standby;
    chosen.set(name, { paths, standby: method });
  }
  return chosen;
}

/** A service starts with the files that it finds, and the scheduler does not know where a new service has some. */
export async function warningsOfExistingFiles(
  leader: Leader,
  units: readonly Unit[],
): Promise<ReadonlyMap<string, string>> {
  const { view } = leader;
  const questions = units.flatMap((unit) => {
    const { name, fleet, flotilla } = unit;
    if (!flotilla.data || fleet.machineId !== undefined || view.state.units.has(name)) return [];
    const { directories } = flotilla.data;
    return formerLayout(view, name, directories) ? [] : directories.map((directory) => ({ unit, directory }));
  });
  const ask = createAsk(
    leader,
    questions.map(({ directory }) => `contents ${directory}`),
  );
  const warnings = new Map<string, string>();
  for (const { unit, directory } of questions) {
    const { name } = unit;
    const { found, missing } = await ask(unit, `contents ${directory}`);
    const [machine] = found;
    if (machine && missing.length > 0 && !warnings.has(name))
      warnings.set(
        name,
        `${directory} has files on ${callByAddress(machine)}, but the service may start on a machine without them; to import them, start it with MachineID=${machine.id} in [X-Fleet], after flotillactl destroy and data forget if it has run elsewhere`,
      );
  }
  return warnings;
}

/** The parser checks only the last directory, because a unit that release 0.5.0 stored must still parse. */
function refuseRepositoryInside(
  at: string,
  repository: string | undefined,
  directories: readonly string[],
): void {
  const path = repository && normalizePath(repository);
  const outer = path && directories.find((directory) => isBelow(path, directory));
  if (outer)
    throw new FlotillaError("data-layout", `the repository is inside the data directory ${outer}`, {
      at,
      hint: "choose a location that every machine can reach",
    });
}

/** A machine has 4 s for the questions of one call. */
const QUESTIONS_MAX = 50;

/** Many services are submitted at once, so a machine gets each question only once, together with the next `expected` ones. */
function createAsk({ view, controllers }: Leader, expected: readonly string[]): Ask {
  const known = new Map<string, Promise<ReadonlyMap<string, string> | undefined>>();
  const askMachine = async (id: string, question: string): Promise<string | undefined> => {
    if (!known.has(`${id} ${question}`)) {
      const index = expected.indexOf(question);
      const questions = index < 0 ? [question] : expected.slice(index, index + QUESTIONS_MAX);
      const look = async () => (await controllers.get(id)?.link?.lookAhead([], [], questions))?.answers;
      const answers = look();
      for (const one of questions) known.set(`${id} ${one}`, answers);
    }
    return (await known.get(`${id} ${question}`))?.get(question);
  };
  return async (unit, question) => {
    const eligible = [...view.state.machines.values()].filter(
      ({ metadata }) => unmatchedMetadata(unit.fleet.metadata, metadata) === undefined,
    );
    const answers = await Promise.all(eligible.map(({ id }) => askMachine(id, question)));
    const saying = (answer: string) => eligible.filter((_, index) => answers[index] === answer);
    return { found: saying("found"), missing: saying("missing") };
  };
}

const areAllFound = ({ found, missing }: Answers): boolean => found.length > 0 && missing.length === 0;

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
  if (answers.found.length + answers.missing.length > 0) return areAllFound(answers) ? "btrfs" : "restic";
  throw new FlotillaError(
    "machine-away",
    "cannot choose a method for DataStandby=yes: no eligible machine responds",
    {
      at: unit.name,
      hint: "try again, or set DataStandby=btrfs or DataStandby=restic",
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
