// A new definition normally restarts its unit. This file recognizes the changes that can take effect while the unit
// keeps running: by themselves, or through a reload.

import { hooksOf } from "../feature.ts";
import { type Attachment, listedName } from "./attachment.ts";
import { type Assignment, parseWithDropIns } from "./file.ts";
import { matchGlob } from "./glob.ts";
import { expandSpecifiers, parseUnitName } from "./name.ts";
import type { Unit } from "./unit.ts";
import { isBelow } from "./values.ts";
import { nameAtPath } from "./wanted-files.ts";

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

  return hasCompatibleOptions(before, after);
}

function hasCompatibleOptions(before: Unit, after: Unit): boolean {
  const [old, fresh] = [assignmentsOf(before), assignmentsOf(after)];
  return old.length === fresh.length && fresh.every((one, index) => isCompatible(old[index], one));
}

/** Whether an option names the file in a way that a reload does not repeat. */
function isFixedBy({ key, value }: Assignment, unit: Unit, file: string): boolean {
  const unitName = parseUnitName(unit.name);

  return [...value.matchAll(/(?:%t|\/)[^\s"':,=]*/g)].some(({ 0: word, index }) => {
    const path = expandSpecifiers(word, unitName) ?? "";
    const name =
      /^\/run\/flotilla-files\/[^/]+\/(.+)/.exec(path)?.[1] ?? nameAtPath(unit.flotilla.files, path);
    if (name === undefined) return false;

    // systemd reads these for the process. They may name a directory or a pattern.
    if (/^(EnvironmentFile|LoadCredential\w*|StandardInput|OpenFile)$/.test(key)) {
      return name.includes("*") ? matchGlob(name, file) : isBelow(file, name);
    }

    // A mount of a single file, also into a container, keeps the former one.
    const isMounted = key.startsWith("Bind") || /[:,]/.test(value[index + word.length] ?? "");
    const isProgram = key === "ExecStart" && /^[-@:+!"']*$/.test(value.slice(0, index));
    return name === file && (isMounted || isProgram);
  });
}

/** Whether two definitions differ only in files that the unit's ExecReload= puts into effect. */
export function isReloadChange(before: Unit | undefined, after: Unit): boolean {
  if (!before || !after.flotilla.reloadsOnChange || !hasCompatibleOptions(before, after)) return false;

  const missingIn = (unit: Unit, { attachments }: Unit): Attachment[] =>
    attachments.filter(
      ({ kind, name, text }) =>
        kind === "file" && !unit.attachments.some((one) => one.name === name && one.text === text),
    );

  const changed = [...missingIn(before, after), ...missingIn(after, before)];
  const options = assignmentsOf(after).filter(({ section }) => section === "Service");

  const isReloaded = ({ name }: Attachment): boolean =>
    after.flotilla.files.some((file) => file.name === listedName(name) && !file.isImplied) &&
    !options.some((option) => isFixedBy(option, after, name));

  return changed.length > 0 && changed.every(isReloaded) && !isLiveChange(before, after);
}
