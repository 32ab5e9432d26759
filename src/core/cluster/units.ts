import { isDerived } from "../../features/datasets/options/data.ts";
import { forgetBackups } from "../../features/datasets/state/backups.ts";
import { grantConsent } from "../../features/datasets/state/datasets.ts";
import { forgetRevisions, newRevision, sameRevision } from "../../features/rollouts/state/revisions.ts";
import { isUnderWay } from "../../features/rollouts/state/rollouts.ts";
import { askedFor, noteTriedStart, trialOf, verifiedStart } from "../../features/rollouts/state/trial.ts";
import { forgetSteps } from "../../features/volumes/state/volumes.ts";
import { supports } from "../format.ts";
import type { Attachment } from "../unit/attachment.ts";
import { type ApplyContext, done, refused } from "./apply-context.ts";
import type { CommandOf } from "./command.ts";
import { forgetFailures } from "./failures.ts";
import { startAgain } from "./placements.ts";
import type { Answer, ClusterState, Desired, UnitRecord } from "./state.ts";
import { noteUnfencedCopy } from "./unfenced-copies.ts";

/** What became of one submitted unit. `differs`: other contents are known, and `replace` was not asked for. */
export type Outcome = "created" | "replaced" | "unchanged" | "differs";

type SubmitOrder = CommandOf<"submit">;

const isSame = (known: UnitRecord | undefined, { text, files }: SubmitOrder["units"][number]): boolean =>
  known?.text === text && (files === undefined || isSameFiles(files, known.files ?? []));

/** What becomes of each unit of this order. */
export const outcomesOf = (
  { units }: Pick<ClusterState, "units">,
  order: Pick<SubmitOrder, "units" | "replace">,
): { readonly name: string; readonly outcome: Outcome }[] =>
  order.units.map((unit) => {
    const known = units.get(unit.name);
    const changed = order.replace ? "replaced" : "differs";
    return { name: unit.name, outcome: !known ? "created" : isSame(known, unit) ? "unchanged" : changed };
  });

/** Takes all units or none: if one of them differs, nothing changes. */
export function submit(ctx: ApplyContext, order: SubmitOrder): Answer {
  const outcomes = outcomesOf(ctx.state, order);
  if (outcomes.some(({ outcome }) => outcome === "differs")) return done(outcomes);

  const since = ctx.state.generation + 1;
  const starts = new Map(order.onTrial?.map((name) => [name, verifiedStart(ctx.state, name)]));
  for (const unit of order.units) {
    const { name, text, hash } = unit;
    const known = ctx.state.units.get(name);
    // A derived unit runs only because its service needs it.
    const desired = isDerived(name) ? "inactive" : (order.desired ?? known?.desired ?? "inactive");
    const isNew = !isSame(known, unit);
    const hasCompleted = ctx.state.rests.get(name)?.kind === "done" && supports(ctx.state, "completed-jobs");
    const completedUntil = isNew && hasCompleted ? ctx.at : known?.completedUntil;
    if (isNew || order.desired !== undefined) forgetFailures(ctx, name);
    const generation =
      known && !isNew && desired === known.desired ? known.generation : ++ctx.state.generation;
    if (known && generation === known.generation) {
      if (order.desired !== undefined) ctx.state.units.set(name, askedFor(known, desired));
      continue;
    }
    const contents = { text, hash, ...filesOf(unit.files, known, generation) };
    const isTried = known && desired === "launched" && order.onTrial?.includes(name);
    const trial = isNew
      ? isTried && trialOf(known, contents, since)
      : known && askedFor(known, desired).trial;
    const revision =
      known && !isNew ? sameRevision(ctx, known, desired) : newRevision(ctx, known, { ...contents, desired });
    const delay = (unit.hasDataDelay ?? known?.hasDataDelay) && { hasDataDelay: true as const };
    const record = {
      name,
      ...contents,
      desired,
      generation,
      ...delay,
      ...(trial ? { trial } : {}),
      ...revision,
      ...(completedUntil !== undefined && { completedUntil }),
    };
    ctx.state.units.set(name, record);
    ctx.changes.units.add(name);
    if (isNew) ctx.tell({ kind: known ? "replaced" : "submitted", unit: name });
  }
  startAgain(ctx, order.again);
  for (const [name, generation] of starts) noteTriedStart(ctx, name, generation);
  grantConsent(ctx, order.lossy);
  letGlobalsLoose(ctx, order.wereGlobal);
  return done(outcomes);
}

const isSameFiles = (one: readonly Attachment[], other: readonly Attachment[]): boolean =>
  JSON.stringify(one) === JSON.stringify(other);

/** Known files stay the same objects in memory: a unit is parsed again only when its files are others. */
function filesOf(
  given: readonly Attachment[] | undefined,
  known: UnitRecord | undefined,
  generation: number,
): Pick<UnitRecord, "files" | "filesVersion"> {
  const { files, filesVersion } = known ?? {};
  if (given !== undefined && !isSameFiles(given, files ?? []))
    return given.length === 0 ? {} : { files: given, filesVersion: generation };
  return files === undefined ? {} : { files, ...(filesVersion === undefined ? {} : { filesVersion }) };
}

export function setDesired(ctx: ApplyContext, order: CommandOf<"set-desired">): Answer {
  const unknown = order.names.filter((name) => !ctx.state.units.has(name));
  if (unknown.length > 0) return refused("unit-not-found", `no such unit: ${unknown.join(", ")}`);
  for (const name of order.names) {
    const known = ctx.state.units.get(name) as UnitRecord;
    forgetFailures(ctx, name);
    const record = askedFor(known, order.desired);
    ctx.state.units.set(name, record);
    if (known.desired === order.desired && !order.again.includes(name)) continue;
    if (order.desired === "inactive") ctx.state.moves.delete(name);
    const generation = ++ctx.state.generation;
    const revision = sameRevision(ctx, known, order.desired);
    ctx.state.units.set(name, { ...record, desired: order.desired, generation, ...revision });
    ctx.changes.units.add(name);
    ctx.tell({ kind: "desired", unit: name, from: known.desired, to: order.desired });
  }
  startAgain(ctx, order.again);
  return done();
}

/** The record goes at once. The placement stays until a proof (lease.md, rule 15). */
export function destroy(ctx: ApplyContext, order: CommandOf<"destroy">): Answer {
  const { names } = order;
  const known = (name: string) => ctx.state.units.has(name) || ctx.state.placements.has(name);
  const unknown = names.filter((name) => !known(name));
  if (unknown.length > 0) return refused("unit-not-found", `no such unit: ${unknown.join(", ")}`);
  for (const name of names) {
    if (!ctx.state.units.delete(name)) continue;
    forgetFailures(ctx, name);
    ctx.state.homes.delete(name);
    const placement = ctx.state.placements.get(name);
    const stopsAfter = order.stopsAfter?.[name];
    if (placement && stopsAfter) ctx.state.placements.set(name, { ...placement, stopsAfter });
    forgetBackups(ctx.state, name);
    if (!supports(ctx.state, "datasets")) ctx.state.newestData.delete(name);
    ctx.state.stays.delete(name);
    ctx.state.moves.delete(name);
    forgetSteps(ctx.state, name);
    ctx.state.copies.delete(name);
    forgetRevisions(ctx.state, name);
    // A rollout that is under way continues with its other units.
    const rollout = ctx.state.rollouts.get(name);
    if (rollout && !isUnderWay(rollout)) ctx.state.rollouts.delete(name);
    ctx.changes.units.add(name);
    ctx.tell({ kind: "destroyed", unit: name });
  }
  letGlobalsLoose(ctx, order.wereGlobal);
  return done();
}

function letGlobalsLoose(ctx: ApplyContext, units: readonly string[]): void {
  for (const unit of units) ctx.state.ailments.delete(unit);
  for (const machine of ctx.state.machines.keys())
    for (const unit of units) noteUnfencedCopy(ctx, machine, unit);
}

/** fleet's order: each includes the ones before it. */
export const desires: readonly Desired[] = ["inactive", "loaded", "launched"];
