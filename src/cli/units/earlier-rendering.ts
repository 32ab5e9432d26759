// This file recognizes a unit in the cluster that differs from the local one only because an earlier release produced
// it.
//
// An upgrade changes the shipped templates and units. A command that the user has not changed must neither fail nor restart a
// service because of that.

import { basename } from "node:path";
import type { UnitView } from "../../api/contract/unit.ts";
import { hasSameValues, parseUnitFile } from "../../core/unit/file.ts";
import { type GivenFile, parseUnit, unitHash } from "../../core/unit/unit.ts";
import { projectOf, withoutMembership } from "../../features/containers/options/compose.ts";
import { isQuadlet } from "../../features/containers/options.ts";
import { isShippedScript } from "../../features/containers/scripts/compose.ts";
import type { UnitArgument } from "../arguments/unit-args.ts";
import { type LocalUnit, readLocalUnit, readText } from "./local-unit.ts";

const hashOf = (text: string): string => unitHash(parseUnitFile(text, "unit file")).slice(0, 12);
const marker = (text: string): string => `# Flotilla rendering ${hashOf(text)} supersedes `;

const STAMP = "\n# Rendered by Flotilla 0.10 or later\n";
const RELEASE_9_STAMP = "\n# Rendered by Flotilla 0.9 or later\n";

/** The oldest release that can have rendered the text, if it says so. */
function stampedRelease(text: string): "0.9" | "0.10" | undefined {
  if (text.endsWith(STAMP)) {
    return "0.10";
  }

  return text.endsWith(RELEASE_9_STAMP) ? "0.9" : undefined;
}

/**
 * The text to submit for a user's template. Earlier releases computed some expressions wrongly, so their rendering of new values can
 * equal today's rendering of the old ones. A comment rules this out for the next change. An unchanged unit does not get it.
 * @throws FlotillaError if the values cannot be expanded, although those of the cluster's unit were
 */
export function withStamp(
  { rendered = "", expansionError }: UnitArgument,
  inCluster: string | undefined,
): string {
  if (expansionError && inCluster?.endsWith(STAMP)) {
    throw expansionError;
  }

  const lines = rendered.replace(/\n?$/, "\n");
  if (inCluster === rendered || inCluster === lines + RELEASE_9_STAMP) {
    return inCluster;
  }

  return lines + (expansionError ? RELEASE_9_STAMP : STAMP);
}

/** Other commands than `apply` add no such comment, but keep it. */
export const withKeptStamp = (argument: UnitArgument, inCluster = ""): string | undefined =>
  argument.rendered && argument.isOwnTemplate && stampedRelease(inCluster)
    ? withStamp(argument, inCluster)
    : argument.rendered;

/** Whether the cluster's text differs from the local text only because an earlier release rendered or shipped it. */
export async function isEarlierRendering(
  { name, earlier }: UnitArgument,
  local: string,
  inCluster: string,
): Promise<boolean> {
  if (local === inCluster) return false;

  const hash = hashOf(inCluster);
  const since = stampedRelease(inCluster);
  if (since) {
    return hash !== hashOf(local) && ((await earlier?.(since)) ?? []).map(hashOf).includes(hash);
  }

  if (hash === hashOf(local)) {
    return !hasSameValues(local, inCluster) && ((await earlier?.()) ?? []).includes(inCluster);
  }

  if (hash === hashOf(withoutMembership(local))) return true;
  if (local.split(marker(local))[1]?.includes(hash)) return true;
  return (await (earlier?.() ?? earlierVersions(`units/${name}`, local))).map(hashOf).includes(hash);
}

/**
 * Reads a local unit as an earlier release wrote it, including the scripts that shipped beside its template. The user's drop-ins,
 * files and secrets are read as they are, so that their changes are still noticed. Undefined: no part is from an earlier release.
 */
export async function readAsEarlier(
  argument: UnitArgument,
  { unit, source, files }: LocalUnit,
  known: UnitView & { readonly text: string },
): Promise<LocalUnit | undefined> {
  if (unit.hash === known.hash) return undefined;

  const scripts = await earlierScripts(files, known);
  const text = (await isEarlierRendering(argument, unit.text, known.text)) ? known.text : unit.text;
  if (text === unit.text && scripts.size === 0) return undefined;

  const read = async (path: string) => scripts.get(basename(path)) ?? readText(path);
  return readLocalUnit(argument, { text, source }, undefined, read);
}

/**
 * The local unit with the shipped scripts that the cluster has, if nothing else distinguishes it from the cluster's definition or
 * from one that was rolled back. A unit that changes anyway gets today's scripts.
 */
export async function withEarlierScripts<T extends LocalUnit>(
  local: T,
  known: UnitView | undefined,
): Promise<T> {
  if (!known || known.isDestroyed) return local;

  const scripts = await earlierScripts(local.files, known);
  if (scripts.size === 0) return local;

  const revert = <F extends GivenFile>(file: F): F => ({
    ...file,
    text: scripts.get(file.name) ?? file.text,
  });

  const { name, text, attachments, warnings } = local.unit;
  const unit = { ...parseUnit(name, text, local.source, attachments.map(revert)), warnings };
  const isKnown = unit.hash === known.hash || unit.hash === known.undone?.hash;
  return isKnown ? { ...local, unit, files: local.files.map(revert) } : local;
}

/** A unit of a Compose project that release 0.6.0 deployed does not get the fields that name its project. */
export function withEarlierMembership<T extends LocalUnit>(local: T, known: UnitView | undefined): T {
  if (
    !known?.text ||
    known.isDestroyed ||
    !projectOf(known) ||
    withoutMembership(known.text) !== known.text
  ) {
    return local;
  }

  const revert = <F extends GivenFile>(file: F): F =>
    isQuadlet(file.name) ? { ...file, text: withoutMembership(file.text) } : file;

  const { name, text, attachments, warnings } = local.unit;
  const unit = {
    ...parseUnit(name, withoutMembership(text), local.source, attachments.map(revert)),
    warnings,
  };

  return projectOf(unit) === projectOf(local.unit)
    ? { ...local, unit, files: local.files.map(revert) }
    : local;
}

/** The cluster's texts, by name, of those files that are shipped scripts of which it has a released version. */
async function earlierScripts(
  files: readonly GivenFile[],
  known: UnitView,
): Promise<ReadonlyMap<string, string>> {
  const scripts = new Map<string, string>();
  for (const { name, text } of files) {
    const before = known.files?.find((file) => file.name === name)?.text ?? text;
    if (before === text) continue;

    if (isQuadlet(name) && before === withoutMembership(text)) scripts.set(name, before);

    const isEarlier = isShippedScript(text)
      ? isShippedScript(before)
      : (await earlierVersions(`templates/${name}`, text)).includes(before);
    if (isEarlier) scripts.set(name, before);
  }

  return scripts;
}

/** The released versions of a shipped file, provided that `text` is its current version. */
async function earlierVersions(path: string, text: string): Promise<string[]> {
  const [{ isShippedFile }, { readReleases }] = await Promise.all([
    import("../../template/find.ts"),
    import("../../compat/released-templates.ts"),
  ]);

  return (await isShippedFile(path, text))
    ? (await readReleases()).flatMap((release) => release[path] ?? [])
    : [];
}

/**
 * A rendered file has lost its parameters, so a comment lists the earlier renderings. The comment also has the hash of the file
 * itself, and so becomes void when the user edits the file.
 */
export function withEarlierHashes(text: string, earlier: readonly string[]): string {
  const hashes = new Set(earlier.map(hashOf));
  hashes.delete(hashOf(text));
  return hashes.size === 0 ? text : `${text.replace(/\n?$/, "\n")}${marker(text)}${[...hashes].join(" ")}\n`;
}

export const withoutEarlierHashes = (text: string): string =>
  text.replace(/(?<=\n)# Flotilla rendering \w+ supersedes .*\n$/, "");

export const newerRenderingNote = (name: string, command: string): string =>
  `Note: ${name} keeps its definition from an earlier release. To update it, use ${command}; this restarts the unit if it is running.`;
