// systemd reports mistakes, advice, and settings of later versions in the same way. This file decides which of its messages
// mean that a unit would run without a setting that its author relies on.

import { isTypoOf } from "../../../util/similar.ts";

const SECTIONS = [
  "Unit",
  "Install",
  "Service",
  "Socket",
  "Timer",
  "Path",
  "Mount",
  "Automount",
  "Swap",
  "Slice",
];

/** Keys of later versions that are one letter away from an earlier key. */
const LATER_KEYS = ["MemoryZSwapMax"];

/** Valid in a later version. Files are written for several versions, and the machines of a cluster may differ. */
const LATER_VALUE =
  /^\s*(Type\s*=\s*notify-reload|Private(Tmp|Users)\s*=\s*(disconnected|self|identity|full)|Protect(ControlGroups|Hostname)\s*=\s*(private|strict)|Standard(Output|Error)\s*=\s*truncate:.*|\w+Action\s*=\s*(soft-reboot|kexec|halt)[\w-]*)\s*$/;

/** Lists whose valid words depend on the version and the architecture, and links that have no effect. */
const TOLERANT_KEY =
  /^\s*(Documentation|SystemCall\w+|RestrictAddressFamilies|RestrictNamespaces|RestrictFileSystems|Delegate)\s*=/;

/** A % that begins no specifier in any version. */
const UNKNOWN_SPECIFIER = /%[^aAbBcCdDEfgGhHiIjJlLmMnNopPqrRsStTuUvVwWyY]/;

/** The setting takes effect nevertheless, or has none in any current version. */
const ADVICE = /unknown escape sequences|Support for option|deprecated|obsolete|legacy|not supported/i;

const resembles = (given: string, word: string): boolean => isTypoOf(given.toLowerCase(), word.toLowerCase());

/**
 * Whether systemd's `message` says that it drops all or part of a mistaken `assignment`.
 * @param keys those that this systemd knows in any section, so that `User=` in [Unit] is a mistake too
 */
export function isDropped(message: string, assignment: string, keys: readonly string[]): boolean {
  const [, key] = /^Unknown key (?:name )?'(.*)' in section/.exec(message) ?? [];
  if (key !== undefined) return !LATER_KEYS.includes(key) && keys.some((known) => resembles(key, known));

  const [, section] = /^Unknown section '(.*)'/.exec(message) ?? [];
  if (section !== undefined) return SECTIONS.some((known) => known !== section && resembles(section, known));

  if (/^Failed to resolve (unit )?specifiers/.test(message)) {
    return UNKNOWN_SPECIFIER.test(assignment.replaceAll("%%", ""));
  }

  // The value that a message quotes may contain any word.
  const [verdict = ""] = message.split(": ");
  return (
    /ignoring/i.test(message) &&
    !ADVICE.test(verdict) &&
    !LATER_VALUE.test(assignment) &&
    !TOLERANT_KEY.test(assignment)
  );
}
