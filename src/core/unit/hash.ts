import { createHash } from "node:crypto";
import { type Attachment, dropInsOf, sorted } from "./attachment.ts";
import { parseUnitFile, type UnitFile } from "./file.ts";

/**
 * The file as fleet writes it back (`fleetctl cat`): options grouped by section in the order of their first
 * appearance, without comments and empty sections.
 */
export function canonicalText(file: UnitFile): string {
  const sections = new Map<string, string[]>();
  for (const entry of file.entries) {
    if (entry.kind !== "assignment") continue;
    const lines = sections.get(entry.section) ?? [];
    lines.push(`${entry.key}=${entry.raw}\n`);
    sections.set(entry.section, lines);
  }
  return [...sections].map(([section, lines]) => `[${section}]\n${lines.join("")}`).join("\n");
}

/**
 * fleet's hash of a unit's contents: SHA1 of canonicalText(), 40 hexadecimal digits. Comments do not count, but files do. Of a
 * secret only the name counts: the hash is visible, and a password could be guessed from it.
 */
export function unitHash(file: UnitFile, attachments: readonly Attachment[] = []): string {
  const hash = createHash("sha1").update(canonicalText(file));
  for (const { name, text } of dropInsOf(attachments))
    hash.update(`\n# ${name}\n${canonicalText(parseUnitFile(text, name))}`);
  for (const { kind, name, mode, text, isSecret } of sorted(attachments))
    if (kind === "file")
      hash.update(`\n# ${name} ${mode} ${isSecret ? "secret" : `${text.length}\n${text}`}`);
  return hash.digest("hex");
}
