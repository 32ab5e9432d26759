// Parses the units of a request, and compares them with the cluster's definitions.

import { FlotillaError } from "../../../util/error.ts";
import type { View } from "../../schedule/view.ts";
import { type Attachment, dropInMode, isSameFiles, listedName } from "../../unit/attachment.ts";
import { faultsOf } from "../../unit/environment-file.ts";
import { hasSameValues } from "../../unit/file.ts";
import { isLiveChange, isReloadChange } from "../../unit/live-change.ts";
import { refuseFaults } from "../../unit/parse-context.ts";
import { type GivenFile, parseUnit, parseUnitWith, type Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { mapInTurns } from "./turns.ts";

/** A unit as a user submits it. */
export interface GivenUnit {
  readonly name: string;
  readonly text: string;
  /** Drop-ins and files. Left out: the unit keeps those that the cluster has. */
  readonly files?: readonly GivenFile[] | undefined;
  /**
   * Another unit whose files it gets as well, such as an instance's template. Clients cannot copy secrets, as they cannot read
   * them.
   */
  readonly filesOf?: string | undefined;
  /** A unit, such as itself, whose secrets it gets where `files` lacks them. */
  readonly secretsOf?: string | undefined;
}

/** Parses a submitted unit with all its files. */
export function readGiven(view: View, { name, text, files, filesOf, secretsOf }: GivenUnit): Unit {
  const given = filesOf === undefined ? (files ?? filesOfUnit(view, name)) : inherited();
  return parseUnitWith(name, text, secretsOf === undefined ? given : [...given, ...keptSecrets(secretsOf)]);

  function keptSecrets(source: string): readonly GivenFile[] {
    const plain = given.map((file) => ({ ...file, mode: dropInMode, isSecret: false }));
    const wanted = parseUnit(name, text, name, plain).flotilla.files;

    const isLacking = (secret: string) =>
      wanted.some((file) => file.name === secret) && !given.some((file) => listedName(file.name) === secret);

    return filesOfUnit(view, source).filter((file) => file.isSecret && isLacking(listedName(file.name)));
  }

  function inherited(): GivenFile[] {
    const source = filesOf ?? "";
    if (!view.state.units.has(source)) {
      throw new FlotillaError("unit-not-found", `no such unit: ${source}`, { at: name });
    }

    const own = files ?? [];
    const isOwn = (file: GivenFile) =>
      own.some((one) => one.kind === file.kind && listedName(one.name) === listedName(file.name));
    return [...filesOfUnit(view, source).filter((file) => !isOwn(file)), ...own];
  }
}

const filesOfUnit = ({ state }: View, name: string): readonly Attachment[] =>
  state.units.get(name)?.files ?? [];

/**
 * Refuses faults that the cluster does not have yet. A stored unit can thus still be started, scaled and renamed.
 * @throws FlotillaError `unit-file-invalid`
 */
export async function refuseNewFaults(leader: Leader, given: readonly GivenUnit[]): Promise<void> {
  const { view } = leader;
  const faults = await mapInTurns(leader, given, (one) => {
    const found = faultsOf(readGiven(view, one));
    if (found.length === 0) return [];

    const stored = [...view.state.units.values()].find(({ text }) => text === one.text);
    const known = [one.name, stored?.name ?? one.name].flatMap((name) => faultsOf(view.catalog.get(name)));
    const messages = new Set(known.map(({ message }) => message));
    return found.filter(({ message }) => !messages.has(message));
  });

  refuseFaults(faults.flat());
}

/** Whether only comments have changed. systemd then reloads the file, and the unit keeps running. */
function isReworded({ state }: View, { name, hash, text, attachments }: Unit): boolean {
  const known = state.units.get(name);
  const isSame = isSameFiles(known?.files ?? [], attachments);
  return (
    known !== undefined &&
    known.hash === hash &&
    known.text !== text &&
    isSame &&
    hasSameValues(known.text, text)
  );
}

/** Whether the definition has changed in a way that restarts nothing. */
export const changesInPlace = (view: View, unit: Unit): boolean =>
  isReworded(view, unit) || isLiveChange(view.catalog.get(unit.name), unit);

/** Whether the new definition can take effect through a reload. A process that is down, or keeps failing, needs a start. */
export function canReload({ view, controllers }: Leader, unit: Unit): boolean {
  if (!isReloadChange(view.catalog.get(unit.name), unit)) return false;

  const placement = view.state.placements.get(unit.name);
  const active = placement && controllers.get(placement.machine)?.units?.of(unit.name).active;
  return unit.isTemplate || unit.fleet.isGlobal || active === "active" || active === "reloading";
}

/** Whether the unit is new to the cluster, or has a different definition there. */
export function isChange({ state }: View, { name, text, attachments }: Unit): boolean {
  const known = state.units.get(name);
  return known?.text !== text || !isSameFiles(known.files ?? [], attachments);
}
