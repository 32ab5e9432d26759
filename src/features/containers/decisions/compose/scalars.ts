// This file warns where that makes a difference, and reads file modes.
//
// Compose gives unquoted YAML scalars a type, whereas the conversion keeps their text.

import { forms, type Value } from "./values.ts";

/** Whether Compose would print an unquoted scalar differently. */
function isRewritten(text: string): boolean {
  if (/^(True|TRUE|False|FALSE|[-+]?\.(inf|Inf|INF|nan|NaN|NAN))$/.test(text)) return true;
  if (/^\d{4}-\d\d?-\d\d?([Tt ]\d\d?:\d\d?:[\d.:Z+-]+)?$/.test(text)) return true;
  if (!/^[-+.\d]/.test(text) || /^(0|-?[1-9]\d{0,18})$/.test(text)) return false;

  const size = Number(text.replace(/^[-+]|_/g, "") || Number.NaN);
  return Number.isFinite(size) && (String(Number(text)) !== text || size >= 1e6 || size < 1e-4);
}

export function warnOfRewrittenScalars(service: Value): void {
  for (const pairs of [service.get("environment"), service.get("labels"), service.get("build").get("args")]) {
    for (const [, value] of pairs.entries()) {
      if (value.node?.kind === "text" && value.node.isUnquoted && isRewritten(value.node.written)) {
        value.warn(
          "keeps its text, which Compose rewrites as a number, Boolean or date; quote the value that you need (docker compose config shows Compose's)",
        );
      }
    }
  }
}

/** These make sense only as octal numbers: the decimal 440 would be 0670. */
const usualOctal = /^[1-7]?([67][0-7]{2}|[45](00|40|44|50|55))$/;

/** A file mode in octal digits. */
export function modeOf(value: Value): string | undefined {
  const { written = "", isUnquoted } = value.scalar() ?? {};
  if (isUnquoted && /^[1-9]\d{0,3}$/.test(written) && Number(written) <= 0o7777) {
    if (!usualOctal.test(written)) return `0${Number(written).toString(8).padStart(3, "0")}`;
    value.warn(`is read as octal, but as decimal by Compose; write 0${written}`);
  }

  return value.text(forms.mode)?.replace("o", "");
}
