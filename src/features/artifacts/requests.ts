// A unit must not be submitted before its artifact is on the machines, or its restart would wait for the transfer. This
// file tells the client which files it must upload, has them copied to every eligible machine, and refuses a definition
// whose artifact is missing or cannot run there.

import pLimit from "p-limit";
import { untilAnyReachable } from "../../core/leader/first-observation.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { type GivenUnit, readGiven } from "../../core/leader/requests/given-unit.ts";
import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import { mapInTurns } from "../../core/leader/requests/turns.ts";
import { sleep } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import {
  type ArtifactUse,
  decideDelivery,
  EARLIER_REVISIONS,
  isEligible,
  lackingFiles,
  mustStore,
  useOf,
} from "./decisions/delivery.ts";
import { cannotRun, expectUsable, interpretersOf, maySetPath, usedPathsOf } from "./decisions/faults.ts";
import {
  type Artifact,
  artifactOf,
  type Bundle,
  checksumFile,
  filesOf,
  isBundle,
  isUnfitMachine,
  mayUseStore,
} from "./options.ts";
import type { ArtifactStore } from "./scripts/store.ts";

/** Each login costs the leader processor time. */
const MACHINES_AT_ONCE = 4;

/**
 * Refuses a unit that cannot start with its artifact, which is installed in all of `stores`, by machine.
 * @throws FlotillaError `artifact-cannot-run`, and the errors of the stores
 */
export async function expectRunnableOn(
  stores: ReadonlyMap<string, ArtifactStore>,
  { unit, artifact }: ArtifactUse<Artifact>,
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

    for (const name of interpretersOf(found.head)) {
      if (name.startsWith("/") || !maySetPath(unit)) interpreters.set(name, used.path);
    }
  }

  if (interpreters.size === 0) return;

  const inTurn = pLimit(MACHINES_AT_ONCE);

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

/** The progress of an artifact's distribution. */
export interface Delivery {
  readonly hash: string;
  /** The machine to which the client has to upload the file, because no reachable machine has it. */
  readonly uploadTo: string | null;
  /** The machines that have yet to receive it. */
  readonly pending: readonly string[];
}

const POLL_MS = 50;

/** After a change of leader, the machines have to be listed again. Clients wait 30 s for an answer. */
const REQUIRE_MS = 20_000;

/** How long a new leader may take to reach its first machine, for example after the machines were fenced and have rebooted. */
const CONNECT_MS_MAX = 180_000;

const hints: Readonly<Record<string, string>> = {
  "artifact-failed": "repair the machine and repeat the command, or exclude it with MachineMetadata=",
  "artifact-no-space": "free some space, or exclude the machine with MachineMetadata=",
  "artifact-architecture": "use a build for that processor, or exclude the machine with MachineMetadata=",
  "artifact-no-decompressor": "install it on the machine, or compress the archive with gzip",
  "artifact-no-installer": "install it, or exclude the machine with MachineMetadata=",
  "artifact-unsafe": "create the archive with relative paths, for example with tar -C DIRECTORY -czf FILE .",
};

/** The artifacts of these units, by their hashes. */
async function usesOf(leader: Leader, given: readonly GivenUnit[]): Promise<Map<string, ArtifactUse[]>> {
  const { view } = leader;
  const mayUse = ({ name, text, files, filesOf }: GivenUnit) =>
    mayUseStore(text) || files || filesOf || view.state.units.get(name)?.files;

  const units = await mapInTurns(leader, given, (one) => (mayUse(one) ? readGiven(view, one) : []));
  const byHash = new Map<string, ArtifactUse[]>();
  for (const unit of units.flat()) {
    for (const use of useOf(unit)) {
      byHash.set(use.artifact.hash, [...(byHash.get(use.artifact.hash) ?? []), use]);
    }

    if (unit.flotilla.artifact && !artifactOf(unit)) {
      throw new FlotillaError("attachment-invalid", `${checksumFile} must contain a SHA-256 checksum`, {
        at: unit.name,
      });
    }
  }

  return byHash;
}

/** The hashes of the artifacts that a client would have to upload, as far as is known without asking the machines. */
export async function missingArtifacts(leader: Leader, given: readonly GivenUnit[]): Promise<string[]> {
  const { uses, facts } = leader.artifacts;
  return [...(await usesOf(leader, given))].flatMap(([hash, [use]]) =>
    use && !uses.isInUse(hash) ? lackingFiles(facts().artifactsByMachine, use.artifact) : [],
  );
}

/**
 * Copies the artifacts of these units to every reachable machine that may run them, waiting up to `limitMs`.
 * @throws FlotillaError `artifact-...` if a machine cannot store or run an artifact that is new to the cluster
 */
export async function deliverArtifacts(
  leader: Leader,
  given: readonly GivenUnit[],
  limitMs: number,
): Promise<Delivery[]> {
  const { artifacts, clock, view } = leader;
  const byHash = await usesOf(leader, given);
  if (byHash.size === 0) return [];

  for (const [hash, uses] of byHash) if (!artifacts.uses.isInUse(hash)) artifacts.uses.reserve(hash, uses);
  artifacts.look(view.state.machines.keys(), "machines");

  const pause = (): Promise<void> => artifacts.uses.keepReserved(() => sleep(clock, POLL_MS));
  const untilMs = clock.now() + limitMs;
  for (; ; await pause()) {
    await artifacts.uses.keepReserved(() => untilAnyReachable(leader));

    // A former leader has no connections either. Its error makes the client ask the next one.
    if ([...leader.controllers.values()].every(({ phase }) => phase === "away")) await leader.confirm();
    const deliveries = [...byHash].flatMap(([hash, uses]) => deliveriesOf(leader, hash, uses));
    const isSettled = deliveries.every(({ pending }) => pending.length === 0);
    if (isSettled) for (const [hash, uses] of byHash) await expectRunnable(leader, hash, uses);

    if (isSettled || deliveries.some(({ uploadTo }) => uploadTo !== null) || clock.now() >= untilMs) {
      return deliveries;
    }
  }
}

/** An artifact that is in use is not checked, so that one deficient machine blocks no rollback. */
async function expectRunnable(
  { artifacts, view }: Leader,
  hash: string,
  uses: readonly ArtifactUse[],
): Promise<void> {
  if (artifacts.uses.isInUse(hash)) return;

  const { artifactsByMachine } = artifacts.facts();

  // One instance stands for all that have the same definition.
  for (const { unit, artifact } of new Map(uses.map((one) => [one.unit.hash, one])).values()) {
    if (isBundle(artifact)) continue;

    const machines = [...view.state.machines.values()].filter(
      (machine) =>
        artifactsByMachine.get(machine.id)?.get(hash)?.names.includes(artifact.name) &&
        isEligible(view, unit, machine),
    );

    const stores = new Map(machines.map(({ id }) => [id, artifacts.storeOf(id)]));
    await expectRunnableOn(stores, { unit, artifact }).catch((error) => {
      artifacts.uses.release(hash);
      artifacts.retry(hash);
      throw error;
    });
  }
}

/** One entry for the artifact, or one for each of its files that has to be uploaded. */
function deliveriesOf(
  { artifacts, view, controllers, situation }: Leader,
  hash: string,
  uses: readonly ArtifactUse[],
): Delivery[] {
  const facts = artifacts.facts();
  const reachable = [...view.state.machines.values()].filter(
    ({ id }) => controllers.get(id)?.phase !== "away",
  );

  const unlisted = reachable.filter(({ id }) => !facts.artifactsByMachine.has(id)).map(({ id }) => id);
  const [first] = uses;
  const lacking = first ? lackingFiles(facts.artifactsByMachine, first.artifact) : [];

  // One full disk must not block a rollback, or a change of the unit's settings.
  if (lacking.length === 0 && artifacts.uses.isInUse(hash)) return [{ hash, uploadTo: null, pending: [] }];

  const failed = unlisted.find(artifacts.listProblem);
  if (failed !== undefined) throw refusalOf(artifacts.listProblem(failed), failed);
  if (unlisted.length > 0) return [{ hash, uploadTo: null, pending: unlisted }];

  const holders = reachable.filter((machine) => uses.some((use) => mustStore(facts, use, machine)));
  if (lacking.length > 0) {
    const target = holders[0] ?? reachable[0];
    const { nowMs, electedMs } = situation();
    if (!target && controllers.size > 0 && nowMs - electedMs < CONNECT_MS_MAX) {
      return [{ hash, uploadTo: null, pending: [...controllers.keys()] }];
    }

    if (!target) {
      throw new FlotillaError("artifact-missing", "no machine is available to store the artifact", {
        hint: "see flotillactl list-machines, and repeat the command when a machine is ready",
      });
    }

    return lacking.map((file) => ({ hash: file, uploadTo: target.id, pending: holders.map(({ id }) => id) }));
  }

  const pending = holders.filter((machine) => uses.some((use) => decideDelivery(facts, use, machine)));
  for (const { id } of pending) {
    const problem = artifacts.problem(id, hash);
    if (!problem) continue;

    const refusal = refusalOf(problem, id, first?.unit.name, first?.artifact);

    // The client may go on to start the container without a pin, and Podman must not lose the layers in the middle of that pull.
    if (first && isBundle(first.artifact) && isUnfitMachine(refusal)) artifacts.uses.reserve(hash, []);
    else artifacts.uses.release(hash);

    artifacts.retry(hash);
    throw refusal;
  }

  return [{ hash, uploadTo: null, pending: pending.map(({ id }) => id) }];
}

export function refusalOf(
  error: unknown,
  machine: string,
  at?: string,
  artifact?: Artifact | Bundle,
): FlotillaError {
  const code =
    error instanceof FlotillaError && error.code.startsWith("artifact-") ? error.code : "artifact-failed";
  const what = artifact && isBundle(artifact) ? artifact.title : "the artifact";
  const message = `${what} cannot be stored on machine ${machine}: ${describeError(error)}; nothing was changed`;

  return new FlotillaError(code, message, { at, hint: hints[code] });
}

const titleOf = (artifact: Artifact | Bundle): string =>
  `${isBundle(artifact) ? artifact.title : `the artifact ${artifact.name}`} (sha256:${artifact.hash.slice(0, 12)})`;

/** Refuses definitions whose artifacts are not on the machines yet. @throws FlotillaError `artifact-...` */
async function requireArtifacts(leader: Leader, given: readonly GivenUnit[]): Promise<void> {
  const deliveries = await deliverArtifacts(leader, given, REQUIRE_MS);
  const missing = deliveries.find(({ uploadTo, pending }) => uploadTo !== null || pending.length > 0);
  if (!missing) return;

  const where =
    missing.uploadTo === null ? `not on machine ${missing.pending[0]} yet` : "not stored in the cluster";

  const use = [...(await usesOf(leader, given)).values()]
    .flat()
    .find(({ artifact }) => filesOf(artifact).includes(missing.hash));

  const what = use ? `${titleOf(use.artifact)} of ${use.unit.name}` : `the artifact sha256:${missing.hash}`;
  throw new FlotillaError("artifact-missing", `${what} is ${where}; nothing was changed`, {
    hint:
      missing.uploadTo === null
        ? "repeat the command"
        : `apply that release from a host that has it; the cluster keeps images and artifacts for only ${EARLIER_REVISIONS} earlier revisions`,
  });
}

export const hooks: RequestHooks = {
  beforeSubmit: requireArtifacts,
};
