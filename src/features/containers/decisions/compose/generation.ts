import { CURRENT_GENERATION, recordedGeneration } from "../../options/compose.ts";
import type { Project } from "./load.ts";

/**
 * The generation in which to write the service `stem`. New lines would restart a deployed unit, so it keeps its generation until
 * `apply --rerender`.
 */
export function generationOf({ files }: Pick<Project, "files">, stem: string): number {
  const text = files.deployed?.get(`${stem}.service`) ?? files.deployed?.get(`${stem}@.service`);
  if (files.isRerendering || text === undefined) return CURRENT_GENERATION;
  return Math.min(recordedGeneration(text), CURRENT_GENERATION);
}
