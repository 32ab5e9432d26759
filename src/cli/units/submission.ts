import type { SubmitAnswer, SubmitRequest } from "../../api/contract/contract.ts";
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

/** Tells what the author of the units should know, first what was found here, then what the cluster has answered. */
export function tellLocalWarnings(candidates: readonly Candidate[]): void {
  for (const { local } of candidates)
    for (const { at, message } of local?.unit.warnings ?? []) tell(`Warning: ${at}: ${message}`);
}

export function tellWarnings({ units }: SubmitAnswer, candidates: readonly Candidate[]): void {
  const sourceOf = (name: string) => candidates.find((one) => one.name === name)?.local?.source ?? name;
  // A member of an older version sends no warnings.
  for (const { name, warnings } of units)
    for (const { dropIn, line, message } of warnings ?? [])
      tell(`Warning: ${dropIn ?? sourceOf(name)}:${line}: ${message}`);
}
