// The proxy that init writes yields to the user's own, because scripts for release 0.9.0 apply one after init.

import type { UnitView } from "../../../api/contract/unit.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { excludes, parseKnown } from "./succession.ts";

export const isFallback = (text = ""): boolean => text.includes("\nX-FallbackProxy=yes\n");

export const replacesFallback = ({ text, flotilla }: Unit): boolean =>
  flotilla.proxy?.isShared === true && !isFallback(text);

/** The unit in the directory or the cluster because of which `unit` is not applied. A deployed fallback yields only to a proxy. */
export function rivalOf(unit: Unit, local: readonly Unit[], known: readonly UnitView[]): Unit | undefined {
  if (!isFallback(unit.text)) return undefined;
  const present = known.filter(({ isDestroyed }) => !isDestroyed);
  const deployed = present.find(({ name }) => name === unit.name);
  if (deployed) return isFallback(deployed.text) ? local.find(replacesFallback) : parseKnown(deployed);
  return [...local, ...present.map(parseKnown)].find(
    (other) => other !== unit && (replacesFallback(other) || excludes(unit, other)),
  );
}
