import type { Verdict } from "../../../core/leader/queue.ts";
import type { Situation } from "../../../core/leader/situation.ts";

/** A snapshot that is to be restored and checked. */
export interface DueVerification {
  readonly unit: string;
  readonly machine: string;
  /** The same for every leader until the members agree on a result: the next one takes over what this one has begun. */
  readonly attempt: string;
}

/** The first verification, and the next one after a failure, is due after this share of BackupVerify=. */
const SOONER = 1 / 10;
const SOONER_MS_MAX = 86_400_000;
/** How long after finding its machine busy a unit is looked at again, in milliseconds. */
const TURN_MS = 60_000;

/** BackupVerify=: when the latest snapshot is verified again. `busy` are the machines that verify one now. */
export function decideVerification(
  { view, machines, wallMs }: Situation,
  by: string,
  busy: ReadonlySet<string>,
): Verdict<DueVerification> {
  const { of: unit, verifyMs } = view.catalog.get(by)?.flotilla.backup ?? {};
  const placement = view.state.placements.get(by);
  if (unit === undefined || verifyMs === undefined || !placement) return {};
  const { machine, generation, since } = placement;
  const { at = null, verification } = view.state.backups.get(unit) ?? {};
  if (at === null || machines.get(machine)?.phase !== "ready") return {};
  const waitMs = verification?.problem === null ? verifyMs : Math.min(verifyMs * SOONER, SOONER_MS_MAX);
  const leftMs = (verification?.at ?? since) + waitMs - wallMs;
  if (leftMs > 0) return { againMs: leftMs };
  if (busy.has(machine)) return { againMs: TURN_MS };
  return { task: { unit, machine, attempt: `${generation}-${verification?.at ?? 0}` } };
}
