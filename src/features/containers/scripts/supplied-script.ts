import type { UnitRecord } from "../../../core/cluster/state.ts";
import { withConditionalRemoval } from "../../../core/lease/drop-in.ts";
import { withSuppliedFiles } from "../../../core/reconcile/supplied-files.ts";
import type { Attachment } from "../../../core/unit/attachment.ts";
import type { Image } from "../options.ts";
import { composeScript, isShippedScript } from "./compose.ts";
import { upgradeComposeUnit } from "./compose-generations.ts";

/**
 * Gives a Compose container the current script, unless the user has edited the stored one. The result is not stored, so an upgrade
 * restarts nothing. The script's functions must therefore accept the arguments of every generation.
 */
export function withSuppliedScript(record: UnitRecord, image: Image | undefined): UnitRecord {
  const stored = record.files?.find(({ name }) => name.endsWith(".prepare.sh"));
  if (!stored) return record;

  const isShipped = isShippedScript(stored.text);
  const text = withConditionalRemoval(upgradeComposeUnit(record.text, isShipped));
  if (!isShipped) return { ...record, text };

  const supplied: Attachment[] = [{ ...stored, text: composeScript() }];

  // This saves other_volumes a call of Podman.
  if (image) {
    supplied.push({ ...stored, name: `${image.id}.volumes`, text: `${image.volumes?.join("\n") ?? ""}\n` });
  }

  return withSuppliedFiles({ ...record, text }, supplied);
}
