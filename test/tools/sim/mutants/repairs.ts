import { edit, type Mutant, ofScene } from "./mutant.ts";

const file = "features/repairs/scripts/hooks.ts";

export const repairMutants: Readonly<Record<string, Mutant>> = {
  "repair-without-barrier": ofScene(
    "repair",
    edit("nothing starts a service during its repair", /beside its repair/, [
      file,
      "return { additions, record",
      "return { record",
    ]),
  ),
  "repair-not-stopped": ofScene(
    "repair",
    edit("the command of a repair is dead before its service starts", /beside its repair/, [
      file,
      "await stop();",
      "",
    ]),
  ),
};
