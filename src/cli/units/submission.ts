import type { SubmitAnswer, SubmitRequest } from "../../api/contract/unit.ts";
import { tell } from "../output/terminal.ts";
import type { Candidate } from "./resolve.ts";

/** A unit with its files, as it is sent to the cluster. */
export const submissionOf = ({ name, known, local }: Candidate): SubmitRequest["units"][number] => ({
  name,
  text: (local?.unit ?? known)?.text ?? "",
  // A member of an older version does not know `files`.
  ...(local && local.files.length + (known?.files?.length ?? 0) > 0 ? { files: [...local.files] } : {}),
  ...(local?.filesOf === undefined ? {} : { filesOf: local.filesOf }),
  ...(local?.secretsOf === undefined ? {} : { secretsOf: local.secretsOf }),
  ...(local?.routesOf === undefined ? {} : { routesOf: [...local.routesOf] }),
});

/** Something that the author of a unit should know. `at` is a file, usually with a line. */
export interface Warning {
  readonly at: string | null;
  readonly message: string;
}

export const localWarningsOf = (candidates: readonly Candidate[]): Warning[] =>
  candidates.flatMap(({ local }) => (local?.unit.warnings ?? []).map(({ at, message }) => ({ at, message })));

export function warningsIn(
  { units }: Pick<SubmitAnswer, "units">,
  candidates: readonly Candidate[],
): Warning[] {
  const sources = new Map(candidates.map(({ name, local }) => [name, local?.source]));
  // A member of an older version sends no warnings.
  return units.flatMap(({ name, warnings }) =>
    (warnings ?? []).map(({ dropIn, line, message }) => ({
      at: `${dropIn ?? sources.get(name) ?? name}:${line}`,
      message,
    })),
  );
}

export const describeWarning = ({ at, message }: Warning): string =>
  `Warning: ${at === null ? "" : `${at}: `}${message}`;

/** Tells what the author of the units should know, first what was found here, then what the cluster has answered. */
export function tellLocalWarnings(candidates: readonly Candidate[]): void {
  for (const warning of localWarningsOf(candidates)) tell(describeWarning(warning));
}

export function tellWarnings(answer: SubmitAnswer, candidates: readonly Candidate[]): void {
  for (const warning of warningsIn(answer, candidates)) tell(describeWarning(warning));
}
