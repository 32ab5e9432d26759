// The proxy that init writes yields to the user's own, because a script may deploy one after init.

import { parseKnown } from "../../../api/client/known-unit.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import { type Candidate, submissionOf } from "../../../cli/units/resolve.ts";
import { waitForUnits } from "../../../cli/units/wait.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { excludes } from "./succession.ts";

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

/** Whether the user's own unit takes the name of the fallback, which needs no --replace. */
export const overwritesFallback = ({ known, local }: Candidate): boolean =>
  isFallback(known?.text) && local !== undefined && !isFallback(local.unit.text);

/** Destroys the fallback if one of these units, which are about to be loaded or started, is a proxy that needs its place. */
export async function removeFallback(
  session: Session,
  candidates: readonly Candidate[],
  timeoutMs: number,
): Promise<void> {
  const { client } = session;
  const successor = candidates.find(({ known, local }) => {
    const unit = local?.unit ?? (known?.proxy && parseKnown(known));
    return unit && replacesFallback(unit);
  });
  if (!successor) return;

  const { units } = await client.units({ text: true });
  const names = units.flatMap(({ name, text, isDestroyed }) =>
    isFallback(text) && !isDestroyed ? name : [],
  );
  if (names.length === 0) return;

  // The sites keep their proxy if the cluster refuses a new definition.
  const added = candidates.filter(({ known }) => !known);
  if (added.length > 0) await client.submit({ units: added.map(submissionOf), replace: false });

  tell(
    `Note: ${successor.name} replaces the fallback proxy ${names.join(", ")}; to go back, destroy ${successor.name} and apply the project again`,
  );

  await client.destroy({ names });
  const failures = await waitForUnits(session, { names, goal: "gone", timeoutMs, isPatient: false });
  await throwOnFailures(session, failures, timeoutMs);
}
