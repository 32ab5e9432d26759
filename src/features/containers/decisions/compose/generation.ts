import { CURRENT_GENERATION, recordedGeneration } from "../../options/compose.ts";
import type { Project } from "./load.ts";

/** The text of the service `stem` that a conversion must not change without need. */
export const deployedTextOf = ({ files }: Pick<Project, "files">, stem: string): string | undefined =>
  files.isRerendering
    ? undefined
    : (files.deployed?.get(`${stem}.service`) ?? files.deployed?.get(`${stem}@.service`));

/**
 * The generation in which to write the service `stem`. New lines would restart a deployed unit, so it keeps its generation until
 * `apply --rerender`.
 */
export function generationOf(project: Pick<Project, "files">, stem: string): number {
  const text = deployedTextOf(project, stem);
  if (text === undefined) return CURRENT_GENERATION;
  return Math.min(recordedGeneration(text), CURRENT_GENERATION);
}
