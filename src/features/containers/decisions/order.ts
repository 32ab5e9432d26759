// Podman's generator does not always produce the same text from the same Quadlet file, and a changed text restarts the
// service. This file recognizes differences that mean nothing, and keeps the text that the cluster has.

import { type Entry, parseUnitFile, serializeUnitFile, type UnitFile } from "../../../core/unit/file.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { splitWords } from "../../../core/unit/values.ts";
import { plainText } from "../../../util/text-file.ts";
import { mentionsPin, type QuadletFile } from "../options.ts";
import { withoutPin } from "./pin.ts";

const isStart = (entry: Entry): boolean =>
  entry.kind === "assignment" && entry.section === "Service" && entry.key === "ExecStart";

/** The settings of the Quadlet file, which the generator repeats in the service. */
const settingsIn = ({ entries }: UnitFile): string =>
  entries
    .filter(
      (entry) => entry.kind === "assignment" && /^X-(Container|Volume|Network|Image)$/.test(entry.section),
    )
    .map(({ text }) => text)
    .join("");

const sortedWords = (text: string): string => text.split(/\s+/).sort().join(" ");

/**
 * Podman's generator writes some options in a random order, which would restart an unchanged unit. Returns the text of a generated
 * service with the command of the `known` one, if the same settings have given the same words.
 */
export function inKnownOrder({ name, text }: QuadletFile, known: Unit | undefined): string {
  if (!known) return text;

  const [file, before] = [parseUnitFile(text, name), parseUnitFile(known.text, name)];
  const [start, former] = [file.entries.findLast(isStart), before.entries.findLast(isStart)];
  if (!start || !former || settingsIn(file) !== settingsIn(before)) return text;

  const { image } = known.flotilla;
  const command =
    image && !mentionsPin(text)
      ? former.text.replace(`--pull=never sha256:${image.id}`, image.reference)
      : former.text;
  if (sortedWords(command) !== sortedWords(start.text)) return text;

  const entries = file.entries.map((entry) => (entry === start ? { ...entry, text: command } : entry));
  return serializeUnitFile({ ...file, entries });
}

/** The lines of a service, without what depends on the generator's version. */
function normalized(file: UnitFile): string {
  const lines = file.entries.flatMap((entry) => {
    if (entry.kind !== "assignment" || entry.value === "network-online.target") return [];

    // Newer generators remove a container by its name, and escape spaces.
    const value = entry.value
      .replace(/( rm -v -f -i) \S+$/, "$1")
      .replace(" --cidfile=%t/%N.cid", "")
      .replaceAll("\\x20", " ");

    const words = isStart(entry) ? splitWords(value, "drop") : undefined;
    const parts = words?.flatMap((word) => /^(--[\w-]+)=(.*)$/s.exec(word)?.slice(1) ?? word);
    return JSON.stringify([entry.section, entry.key, parts?.sort() ?? value]);
  });

  return lines.sort().join("\n");
}

/**
 * Versions of the generator spell the same service differently, and any machine may be asked. Returns the text of the `known` unit,
 * without its pin, if its source is unchanged and only the spelling differs.
 */
export function equivalentText(
  { name, text, source }: QuadletFile & { readonly source: string },
  files: readonly QuadletFile[],
  known: Unit | undefined,
): string | undefined {
  const sourceIn = (all: readonly QuadletFile[]): string =>
    plainText(all.find((file) => file.name === source)?.text ?? "");

  // The cluster does not store the drop-ins of a Quadlet file, so it cannot tell whether they have changed.
  const hasDropIns = files.some((file) => file.name.startsWith(`${source}.d/`));
  if (!known || hasDropIns || sourceIn(known.attachments) !== sourceIn(files)) return undefined;

  const former = withoutPin(known);
  return normalized(parseUnitFile(text, name)) === normalized(parseUnitFile(former, name))
    ? former
    : undefined;
}
