import type { UnitView } from "../../../api/contract/unit.ts";
import { isCurrent } from "../../../cli/arguments/revision.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { RevisionsAnswer, RevisionView } from "../routes/revision.ts";
import { revisionNotFound } from "../state/revisions.ts";

export interface UnitHistory extends Pick<RevisionsAnswer, "revisions" | "previous"> {
  readonly unit: UnitView;
}

/** A unit with its present revision, and the revision that it is to get. */
export interface Return {
  readonly unit: UnitView;
  readonly from: RevisionView;
  readonly to: RevisionView;
  /** The number that the restored revision gets. */
  readonly next: number;
  /** The unit that has the revision `to`, if that is another one. */
  readonly of?: string;
}

const nextOf = (revisions: readonly RevisionView[]): number =>
  1 + Math.max(...revisions.map(({ number }) => number));

/** @throws FlotillaError `revision-not-found` */
function ownReturn({ unit, revisions, previous }: UnitHistory, revision: number | undefined): Return {
  const from = revisions.find(isCurrent);
  const to = revisions.find(({ number }) => number === (revision ?? previous));
  if (!from || !to) throw revisionNotFound(unit.name, revision, revisions);
  return { unit, from, to, next: nextOf(revisions) };
}

/**
 * Rolls all instances of a template back to the same release, together with the template. The instance that changed last defines
 * that release. An instance with a definition of its own gets its own earlier revision.
 */
export function releaseReturns(histories: readonly UnitHistory[], revision: number | undefined): Return[] {
  const template = histories.find(({ unit }) => unit.isTemplate);
  const instances = histories.filter((history) => history !== template);
  const sinceOf = ({ revisions }: UnitHistory): string => revisions.find(isCurrent)?.since ?? "";
  const rankOf = (history: UnitHistory): string =>
    `${Number(history.unit.hash === template?.unit.hash)}${sinceOf(history)}`;
  const hasTarget = ({ revisions, previous }: UnitHistory): boolean =>
    revisions.some(({ number }) => number === (revision ?? previous));
  const [latest] = instances.filter(hasTarget).sort((a, b) => rankOf(b).localeCompare(rankOf(a)));
  if (!latest)
    return (instances.length > 0 ? instances : histories).map((history) => ownReturn(history, revision));
  const lead = ownReturn(latest, revision);
  return histories.flatMap((history): Return | [] => {
    const { unit, revisions } = history;
    const from = revisions.find(isCurrent);
    const next = nextOf(revisions);
    const isLikeLead = unit.hash === lead.from.hash;
    if (!from || (history === template && (!isLikeLead || lead.from === lead.to))) return [];
    if (revision === undefined && !isLikeLead && unit.hash === lead.to.hash)
      return { unit, from, to: from, next };
    const own = hasTarget(history) ? ownReturn(history, revision) : undefined;
    // A template numbers its revisions differently, so it follows its instances.
    if (history === template && (own?.to === from || own?.to.hash !== lead.to.hash))
      return { unit, from, to: lead.to, next, of: lead.unit.name };
    if (own && (!isLikeLead || revision !== undefined || own.to.hash === lead.to.hash)) return own;
    return isLikeLead ? { unit, from, to: lead.to, next, of: lead.unit.name } : ownReturn(history, revision);
  });
}

/** Splits a selection into whole releases, each with its template if there is one, and single units. */
export function releasesIn(selected: readonly UnitView[], all: readonly UnitView[]): UnitView[][] {
  const templateOf = ({ name }: UnitView): string => parseUnitName(name).template ?? name;
  const isSelected = ({ name }: UnitView): boolean => selected.some((unit) => unit.name === name);
  return [...new Set(selected.map(templateOf))].flatMap((template) => {
    const members = all.filter((unit) => !unit.isDestroyed && templateOf(unit) === template);
    const isWhole =
      members.some((unit) => unit.isTemplate && isSelected(unit)) ||
      members.every((unit) => unit.isTemplate || isSelected(unit));
    return isWhole ? [members] : members.filter(isSelected).map((unit) => [unit]);
  });
}
