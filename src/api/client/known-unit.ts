// The API shows a stored unit as text. A client that needs its options parses that text again.

import { parseUnit, type Unit } from "../../core/unit/unit.ts";
import type { UnitView } from "../contract/unit.ts";

/** The view must have been requested with its text. The API withholds the text of a secret, which is therefore empty. */
export function parseKnown({ name, text = "", files = [] }: UnitView): Unit {
  const attachments = files.map((file) => ({ ...file, text: file.text ?? "" }));
  return parseUnit(name, text, name, attachments);
}
