import { withoutMembership } from "../../options/compose.ts";
import type { Project } from "./load.ts";

/** Whether release 0.6.0 deployed this unit. New lines would restart it, so it gets them only with `apply --rerender`. */
export function keepsEarlierForm({ files }: Pick<Project, "files">, stem: string): boolean {
  const text = files.deployed?.get(`${stem}.service`) ?? files.deployed?.get(`${stem}@.service`);
  return !files.isRerendering && text !== undefined && withoutMembership(text) === text;
}
