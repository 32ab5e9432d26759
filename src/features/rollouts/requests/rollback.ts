import type { GivenUnit } from "../../../core/leader/requests/given-unit.ts";
import { type RequestContext, requestSubmission } from "../../../core/leader/requests/requests.ts";
import type { View } from "../../../core/schedule/view.ts";
import { FlotillaError } from "../../../util/error.ts";
import { previousOf, revisionNotFound, revisionsOf } from "../state/revisions.ts";

/** A unit that gets former contents back. */
export interface Rollback {
  readonly name: string;
  /** Left out: the contents that it ran with before the present ones. */
  readonly to?: number | undefined;
  /** The unit whose revision it gets instead, as a template gets that of an instance. */
  readonly of?: string | undefined;
}

/** Gives units former contents back, all or none. They keep their desired state. */
export async function requestRollback(
  context: RequestContext,
  units: readonly Rollback[],
  key: string,
): Promise<void> {
  const { view } = context.leader;
  // Sent again, the request would mean other contents: what was former is present now. It gets its first answer.
  const given = view.state.answers.has(key) ? [] : units.map((unit) => formerUnit(view, unit));
  await requestSubmission(context, given, { desired: undefined, replace: true }, key);
}

/**
 * The former contents of a unit, as they are submitted again. Only the leader has their secrets.
 * @throws FlotillaError `unit-not-found`, `revision-not-found`
 */
export function formerUnit({ state }: View, { name, to, of = name }: Rollback): GivenUnit {
  const record = state.units.get(of);
  if (!record) throw new FlotillaError("unit-not-found", `no such unit: ${of}`);
  const revisions = revisionsOf(state, record);
  const found = to === undefined ? previousOf(revisions) : revisions.find(({ number }) => number === to);
  if (!found) throw revisionNotFound(of, to, revisions);
  const { text, files = [] } = found.contents;
  return { name, text, files };
}
