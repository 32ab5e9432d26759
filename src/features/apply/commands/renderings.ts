// A new version of Flotilla may render a template, or convert a Compose project, differently. That alone must not restart
// a service. The cluster therefore records a digest of each rendered text together with its inputs. If today's inputs and
// the deployed text give a recorded digest, the user has changed nothing, and the deployed text stays.
//
// The digests are not part of the units, because the inputs include passwords, which could be guessed from them.

import type { Client } from "../../../api/client/client.ts";
import { readFormat } from "../../../api/client/format.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { LocalUnit } from "../../../cli/units/local-unit.ts";
import type { KnownUnit } from "../../../cli/units/resolve.ts";
import { supports } from "../../../core/format.ts";
import { hasSameValues, parseUnitFile } from "../../../core/unit/file.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { canonicalText, type GivenFile, parseUnit } from "../../../core/unit/unit.ts";
import { digestOf } from "../../../util/digest.ts";
import { projectOf } from "../../containers/options/compose.ts";
import { isQuadlet } from "../../containers/options.ts";
import { isShippedScript } from "../../containers/scripts/compose.ts";

/** Stored renderings of users' templates may end with a comment that is no longer written. */
export const withoutStamp = (text = ""): string =>
  text.replace(/\n?(\n# Rendered by Flotilla [\d.]+ or later\n)?$/, "\n");

const renderingOf = ({ unit: { name }, inputs }: LocalUnit, text: string) => ({
  name,
  digest: digestOf([inputs, canonicalText(parseUnitFile(text, name))]),
});

const hasDigests = async (client: Client): Promise<boolean> =>
  supports(await readFormat(client), "rendering-digests");

/** Has the cluster remember from which inputs these units were rendered. */
export async function recordRenderings(client: Client, locals: readonly LocalUnit[]): Promise<void> {
  const renderings = locals
    .filter(({ inputs }) => inputs)
    .map((local) => renderingOf(local, local.unit.text));
  if (renderings.length > 0 && (await hasDigests(client))) {
    await client.call("POST /v1/renderings", { body: { renderings } });
  }
}

/**
 * Gives units their deployed definitions where only Flotilla's part of them differs, and says so. `commandFor` names the command
 * that installs the present rendering. A unit whose image, drop-ins or files have changed restarts anyway, and keeps nothing.
 */
export async function keepRenderings<Local extends LocalUnit>(
  client: Client,
  locals: readonly Local[],
  known: readonly KnownUnit[],
  commandFor: (deployed: KnownUnit) => string,
): Promise<Local[]> {
  const present = new Map(known.filter(({ isDestroyed }) => !isDestroyed).map((unit) => [unit.name, unit]));

  // A new instance must not differ from its template.
  const deployedOf = ({ unit: { name } }: LocalUnit): KnownUnit | undefined =>
    present.get(name) ?? present.get(parseUnitName(name).template ?? "");

  const renderings = locals.flatMap((local) => {
    const deployed = deployedOf(local);
    return local.inputs && deployed && isChanged(local, deployed) ? renderingOf(local, deployed.text) : [];
  });

  const isAsking = renderings.length > 0 && (await hasDigests(client));
  const { recorded = [] } = isAsking
    ? await client.call("POST /v1/renderings/check", { body: { renderings } })
    : {};

  return locals.map((local) => {
    const deployed = deployedOf(local);
    const kept = deployed && asDeployed(local, deployed, recorded.includes(local.unit.name));
    if (!kept) return local;

    if (deployed.name === local.unit.name && isChanged(local, deployed)) {
      tell(
        `Note: ${deployed.name} keeps its definition from an earlier release. To update it, use ${commandFor(deployed)}; this restarts the unit if it is running.`,
      );
    }

    return kept;
  });
}

const isChanged = ({ unit }: LocalUnit, { hash, text }: KnownUnit): boolean =>
  unit.hash !== hash || !hasSameValues(unit.text, text);

/** The unit with the deployed versions of what Flotilla generates, unless something else differs too. */
function asDeployed<Local extends LocalUnit>(
  local: Local,
  deployed: KnownUnit,
  hasSameInputs: boolean,
): Local | undefined {
  const { name, text, attachments, warnings, flotilla } = local.unit;
  const isProjectKept = hasSameInputs && projectOf(local.unit) !== undefined;

  const revert = <File extends GivenFile>(file: File): File => {
    const stored = deployed.files?.find((one) => one.name === file.name)?.text ?? file.text;
    if (stored === file.text) return file;

    // The leader replaces the stored script of a container by the present one.
    const isGenerated = isQuadlet(file.name) ? isProjectKept : [stored, file.text].every(isShippedScript);
    return isGenerated ? { ...file, text: stored } : file;
  };

  const keepsText = hasSameInputs || (local.inputs && withoutStamp(deployed.text) === withoutStamp(text));
  const reverted = attachments.map(revert);
  if (!keepsText && reverted.every((file, index) => file === attachments[index])) return undefined;

  const unit = { ...parseUnit(name, keepsText ? deployed.text : text, local.source, reverted), warnings };

  // A definition that was rolled back must be recognized too, so that it is not tried again.
  const isKnown = [deployed.hash, deployed.undone?.hash].includes(unit.hash);
  return isKnown && unit.flotilla.image?.id === flotilla.image?.id
    ? { ...local, unit, files: local.files.map(revert) }
    : undefined;
}
