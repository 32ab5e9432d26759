import { FlotillaError } from "../../error.ts";
import { unmatchedMetadata } from "../../schedule/constraint.ts";
import type { View } from "../../schedule/view.ts";
import { derivedNames, type StandbyMethod } from "../../unit/data.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";

/**
 * Resolves DataStandby=yes for each of these units. The derived units then record the choice.
 * @throws FlotillaError `machine-away`
 */
export async function chooseStandbyMethods(
  leader: Leader,
  units: readonly Unit[],
): Promise<ReadonlyMap<string, StandbyMethod>> {
  const methods = new Map<string, StandbyMethod>();
  for (const unit of units) {
    const { name, flotilla } = unit;
    if (flotilla.data?.standby !== "yes") continue;
    const { directory } = flotilla.data;
    methods.set(name, formerMethod(leader.view, name, directory) ?? (await probe(leader, unit, directory)));
  }
  return methods;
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
async function probe({ view, controllers }: Leader, unit: Unit, directory: string): Promise<StandbyMethod> {
  const question = `subvolume ${directory}`;
  const eligible = [...view.state.machines.values()].filter(
    ({ metadata }) => unmatchedMetadata(unit.fleet.metadata, metadata) === undefined,
  );
  const found = await Promise.all(
    eligible.map(({ id }) => controllers.get(id)?.link?.lookAhead([], [], [question])),
  );
  const answers = found.flatMap((one) => one?.answers?.get(question) ?? []);
  if (answers.length > 0) return answers.includes("missing") ? "restic" : "btrfs";
  throw new FlotillaError(
    "machine-away",
    "cannot choose a method for DataStandby=yes: no eligible machine responds",
    {
      at: unit.name,
      hint: "try again, or set DataStandby=btrfs or DataStandby=restic",
    },
  );
}
