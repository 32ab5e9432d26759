import type { Attachment } from "../../../core/unit/attachment.ts";
import type { Unit } from "../../../core/unit/unit.ts";

/** Registry credentials are a secret in the format of containers-auth.json(5). */
export const isCredentials = ({ name, isSecret }: Attachment): boolean =>
  isSecret && /(^|[.-])auth\.json$/.test(name);

/** A container may also have an auth.json for its own use. It then names the file, or the directory of its files. */
export function servesOnlyPull({ text, attachments, flotilla }: Unit, file: Attachment): boolean {
  if (!flotilla.image || !isCredentials(file)) return false;

  const others = attachments.filter((one) => one !== file).map((one) => one.text);
  const uses = [text, ...others].join("\n").replace(/^[ \t]*Secret\s*=.*/gm, "");
  return !uses.includes(file.name) && !/flotilla-files\/%n(?!\/\.?\w)/.test(uses);
}
