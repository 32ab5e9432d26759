import { limitConcurrency } from "../../../util/concurrency.ts";
import type { ArtifactUse } from "../decisions/delivery.ts";
import {
  cannotRun,
  expectUsable,
  interpretersOf,
  maySetPath,
  usedPathsOf,
} from "../options/artifact-faults.ts";
import type { ArtifactStore } from "../scripts/store.ts";

/** Each login costs the leader processor time. */
const MACHINES_AT_ONCE = 4;

/**
 * Refuses a unit that cannot start with its artifact, which is installed in all of `stores`, by machine.
 * @throws FlotillaError `artifact-cannot-run`, and the errors of the stores
 */
export async function expectRunnableOn(
  stores: ReadonlyMap<string, ArtifactStore>,
  { unit, artifact }: ArtifactUse,
): Promise<void> {
  const [first] = stores.values();
  if (!first) return;
  const paths = usedPathsOf(unit);
  const contents = await first.inspect(
    artifact,
    paths.map(({ path }) => path),
  );
  /** The path of the program that needs each interpreter. */
  const interpreters = new Map<string, string>();
  for (const [index, used] of paths.entries()) {
    const found = contents[index];
    if (found) expectUsable(unit, artifact, used, found);
    if (found?.kind !== "file" || !used.needsInterpreter) continue;
    for (const name of interpretersOf(found.head))
      if (name.startsWith("/") || !maySetPath(unit)) interpreters.set(name, used.path);
  }
  if (interpreters.size === 0) return;
  const inTurn = limitConcurrency(MACHINES_AT_ONCE);
  const expectInterpreters = async ([machine, store]: readonly [string, ArtifactStore]): Promise<void> => {
    const [name] = await store.absent([...interpreters.keys()]);
    if (name === undefined) return;
    throw cannotRun(unit, interpreters.get(name) ?? "", [
      `needs the interpreter ${name}, which is not installed on machine ${machine}`,
      "install it, or exclude the machine with MachineMetadata=",
    ]);
  };
  await Promise.all([...stores].map((entry) => inTurn(() => expectInterpreters(entry))));
}
