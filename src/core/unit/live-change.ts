// A new definition normally restarts its unit. This file recognizes the changes that can take effect while the unit
// keeps running.

import { hooksOf } from "../feature.ts";
import type { Attachment } from "./attachment.ts";
import { type Assignment, parseWithDropIns } from "./file.ts";
import type { Unit } from "./unit.ts";

const assignmentsOf = ({ name, text, attachments }: Unit): Assignment[] =>
  parseWithDropIns(name, text, name, attachments).entries.filter((entry) => entry.kind === "assignment");

function filesOf(unit: Unit): string {
  const isUnused = (file: Attachment): boolean =>
    hooksOf("options").some((hooks) => hooks.isUnusedAtRuntime?.(unit, file));

  return JSON.stringify(
    unit.attachments.map((file) => (file.kind === "drop-in" || isUnused(file) ? file.name : file)),
  );
}

/** A unit's hash does not cover them. */
const secretsOf = ({ attachments }: Unit): string =>
  JSON.stringify(attachments.filter(({ isSecret }) => isSecret));

function isCompatible(before: Assignment | undefined, { section, key, value, raw }: Assignment): boolean {
  if (before?.section !== section || before.key !== key) return false;
  if (before.raw === raw) return true;

  const options = section === "X-Flotilla" ? hooksOf("options").flatMap((hooks) => hooks.options ?? []) : [];
  return options.some(({ name, changesLive }) => name === key && changesLive?.(before.value, value));
}

/** Whether two definitions differ, but only in values that take effect without a restart. */
export function isLiveChange(before: Unit | undefined, after: Unit): boolean {
  if (!before || (before.hash === after.hash && secretsOf(before) === secretsOf(after))) return false;
  if (filesOf(before) !== filesOf(after)) return false;

  const [old, fresh] = [assignmentsOf(before), assignmentsOf(after)];
  return old.length === fresh.length && fresh.every((one, index) => isCompatible(old[index], one));
}
