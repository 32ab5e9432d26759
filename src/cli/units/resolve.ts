// A unit that the user names may be in the cluster, in a file on this host, or in both, or it may be an instance of a
// template in either. This file finds each one, in the order that fleetctl used. The result, a `Candidate`, has both
// versions, so that a command can compare them.

import { dirname, join } from "node:path";
import type { Client } from "../../api/client/client.ts";
import type { SubmitAnswer, SubmitRequest, UnitView } from "../../api/contract/unit.ts";
import { refuseFaults, type Warning as UnitWarning } from "../../core/unit/parse-context.ts";
import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { checkReplacedOrigin } from "../../features/containers/decisions/names.ts";
import { checkSwitchedVolumes } from "../../features/containers/decisions/switched-volumes.ts";
import { placeInQuadlet } from "../../features/containers/options.ts";
import { FlotillaError } from "../../util/error.ts";
import type { UnitArgument } from "../arguments/unit-args.ts";
import { tell } from "../output/terminal.ts";
import { instanceOf, type LocalUnit, readLocalUnit, readText, withTypeFaults } from "./local-unit.ts";
import { hintFor } from "./selection.ts";

/** A unit of the cluster with its file. */
export type KnownUnit = UnitView & { readonly text: string };

/** A unit that the user named, from the cluster, from this host, or from both. */
export interface Candidate {
  readonly name: string;
  readonly known: KnownUnit | undefined;
  /** The unit on this host, if there is one to compare or to send. */
  readonly local: LocalUnit | undefined;
}

/**
 * Finds the units in fleet's order: in the cluster, on the disk, by the cluster's template, by a template on the disk.
 * The file of a known unit is read, too, so that a difference is noticed. With `isReplacing` this also holds for the template
 * of a known instance.
 * @throws FlotillaError `unit-not-found` naming every missing one, and what parseUnit throws for a broken file
 */
export async function resolveUnits(
  client: Client,
  units: readonly UnitArgument[],
  isReplacing: boolean,
): Promise<Candidate[]> {
  const names = units.flatMap(({ name, template }) => [name, ...(template ? [template.name] : [])]);
  const answer = await client.units({ names: [...new Set(names)], text: true });
  const known = new Map(
    answer.units.filter((unit) => !unit.isDestroyed).map((unit) => [unit.name, withText(unit)]),
  );

  const candidates: Candidate[] = [];
  const missing: UnitArgument[] = [];
  for (const unit of units) {
    const candidate = await resolve(unit, known, isReplacing);
    if (candidate === undefined) missing.push(unit);
    else candidates.push(candidate);
  }

  if (missing.length > 0) throw await missingError(client, missing);

  const sent = candidates.flatMap((one) => (one.local && (isReplacing || !one.known) ? one.local : []));
  const definitions = sent.map(({ unit }) => unit);
  for (const message of checkSwitchedVolumes(definitions, known))
    tell(describeWarning({ at: null, message }));

  return isReplacing ? candidates : withKeptRenderings(client, candidates);
}

const replacingVerb = { inactive: "submit", loaded: "load", launched: "start" } as const;

/** Without --replace, a unit that this version renders differently is no difference. */
async function withKeptRenderings(client: Client, candidates: Candidate[]): Promise<Candidate[]> {
  const locals = candidates.flatMap(({ known, local }) =>
    known && local && known.hash !== local.unit.hash ? local : [],
  );
  if (locals.length === 0) return candidates;

  const { keepRenderings } = await import("../../features/apply/commands/renderings.ts");
  const deployed = candidates.flatMap(({ known }) => known ?? []);
  const kept = await keepRenderings(
    client,
    locals,
    deployed,
    ({ desired }) => `${replacingVerb[desired]} --replace`,
  );

  return candidates.map((one) => ({
    ...one,
    local: kept.find(({ unit }) => unit.name === one.name) ?? one.local,
  }));
}

async function resolve(
  argument: UnitArgument,
  known: ReadonlyMap<string, KnownUnit>,
  isReplacing: boolean,
): Promise<Candidate | undefined> {
  const { name, path } = argument;
  const own = known.get(name);
  const text = argument.rendered ?? (await readText(path));
  if (own !== undefined && text === undefined) await expectFile(argument);

  const isOpen = own === undefined || isReplacing;
  const local =
    text !== undefined
      ? {
          ...(await withTypeFaults(await readLocalUnit(argument, { text, source: path }))),
          inputs: argument.inputs,
        }
      : isOpen
        ? await fromTemplate(argument, known, isReplacing)
        : undefined;

  const message = isReplacing && local && checkReplacedOrigin(local.unit, own);
  if (message) tell(describeWarning({ at: null, message }));

  return own === undefined && local === undefined ? undefined : { name, known: own, local };
}

/** With a directory in its name, an argument means a file, not the cluster's unit of that name. */
async function expectFile({ name, path, template }: UnitArgument): Promise<void> {
  if (!path.includes("/") || (template && (await readText(template.path)) !== undefined)) return;

  throw new FlotillaError("file-missing", `file ${path} does not exist`, {
    hint: `to use the submitted unit ${name}, omit the directory`,
  });
}

/** Makes an instance from the cluster's template, or else from the one on the disk. --replace with a path prefers the disk. */
async function fromTemplate(
  argument: UnitArgument,
  known: ReadonlyMap<string, KnownUnit>,
  isReplacing: boolean,
): Promise<LocalUnit | undefined> {
  const { name, path, template } = argument;
  if (template === undefined) return undefined;

  const inCluster = known.get(template.name);
  const text = await readText(template.path);
  if (text === undefined) return inCluster && instanceOf(name, inCluster);

  const file = { text, source: template.path };
  if (!inCluster) return readLocalUnit(argument, file);

  const isFileMeant = isReplacing && path.includes("/");
  if (text !== inCluster.text) {
    tell(
      `Warning: ${template.path} differs from the template in the cluster; ${name} uses ${isFileMeant ? "the local file" : "the version in the cluster"}. ` +
        `To update the template, run flotillactl submit --replace ${template.path}`,
    );
  }

  return isFileMeant
    ? readLocalUnit(argument, file, () => template.name, readText, undefined, inCluster.files)
    : instanceOf(name, inCluster);
}

export function withText(unit: UnitView): KnownUnit {
  return { ...unit, text: unit.text ?? "" };
}

async function missingError(client: Client, missing: readonly UnitArgument[]): Promise<FlotillaError> {
  const lines = missing.map(({ name, path, template }) => {
    const where = path.includes("/") ? `or at ${path}` : "or on disk";
    const neither = template === undefined ? "" : `; its template ${template.name} was not found either`;
    return `unable to find unit ${name} in the cluster ${where}${neither}`;
  });

  return new FlotillaError("unit-not-found", lines.join("\n"), {
    hint:
      (await hintFor(client, missing[0]?.name ?? "")) ??
      "specify the path of a unit file, or run flotillactl list-unit-files to see all units; for a unit that a package has installed, apply a drop-in for it, as in docs/guides/adopt-and-leave.md",
  });
}

/** A unit with its files, as it is sent to the cluster. */
export const submissionOf = ({ name, known, local }: Candidate): SubmitRequest["units"][number] => ({
  name,
  text: (local?.unit ?? known)?.text ?? "",
  ...(local && local.files.length + (known?.files?.length ?? 0) > 0 ? { files: [...local.files] } : {}),
  ...(local?.filesOf === undefined ? {} : { filesOf: local.filesOf }),
  ...(local?.secretsOf === undefined ? {} : { secretsOf: local.secretsOf }),
  ...(local?.routesOf === undefined ? {} : { routesOf: [...local.routesOf] }),
});

/** A warning for the author of a unit. `at` is a file, usually with a line. */
export interface Warning {
  readonly at: string | null;
  readonly message: string;
}

export const localWarningsOf = (
  candidates: readonly Pick<Candidate, "local">[],
  isWanted: (warning: UnitWarning) => boolean = () => true,
): Warning[] =>
  candidates.flatMap(({ local }) =>
    placedWarnings(local)
      .filter(isWanted)
      .map(({ at, message }) => ({ at, message })),
  );

/** @throws FlotillaError `unit-file-invalid` if a file of these units has a line that would not do what it says */
export const refuseLocalFaults = (candidates: readonly Pick<Candidate, "local">[]): void =>
  refuseFaults(candidates.flatMap(({ local }) => placedWarnings(local)));

const placedWarnings = (local: LocalUnit | undefined): UnitWarning[] =>
  (local?.unit.warnings ?? []).map((warning) => ({ ...warning, at: inUsersFile(local, warning.at) }));

/** The service of a Quadlet file exists nowhere on this host. */
function inUsersFile(local: LocalUnit | undefined, at: string): string {
  const [, file, line] = /^(.*):(\d+)$/.exec(at) ?? [];
  const place = local && file === local.source && placeInQuadlet(local.unit, Number(line));
  return place ? join(dirname(local.source), place) : at;
}

export function warningsIn(
  { units }: Pick<SubmitAnswer, "units">,
  candidates: readonly Candidate[],
): Warning[] {
  const locals = new Map(candidates.map(({ name, local }) => [name, local]));

  return units.flatMap(({ name, warnings }) =>
    warnings.map(({ dropIn, line, message }) => ({
      at: inUsersFile(locals.get(name), `${dropIn ?? locals.get(name)?.source ?? name}:${line}`),
      message: inTermsOf(locals.get(name)?.unit, message),
    })),
  );
}

export const describeWarning = ({ at, message }: Warning): string =>
  `Warning: ${at === null ? "" : `${at}: `}${message}`;

/** Refuses the faults of new and changed definitions, and prints the client's other warnings. Those of the cluster follow later. */
export function checkLocalUnits(candidates: readonly Candidate[]): void {
  refuseLocalFaults(candidates.filter(({ known, local }) => known?.hash !== local?.unit.hash));
  for (const warning of localWarningsOf(candidates)) tell(describeWarning(warning));
}

export function tellWarnings(answer: SubmitAnswer, candidates: readonly Candidate[]): void {
  for (const warning of warningsIn(answer, candidates)) tell(describeWarning(warning));
}
