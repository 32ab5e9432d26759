import type { MachineLink } from "../../../../src/core/machine/link.ts";
import { type Directory, lookInto } from "../../../features/volumes/scripts/directory.ts";
import type { World } from "../whole/world.ts";
import type { SimulatedConnection } from "./connection.ts";
import type { Definition } from "./definition.ts";

/** What is bound on a machine, by the path where it shows. */
export type Bound = Map<string, Directory>;

/** Notes what begins or ends on a machine, if it has to do with the shared path. */
export function follow(
  bound: Bound,
  machine: string,
  { name, mount, mountsFor }: Definition,
  isAlive: boolean,
  { sharing }: Pick<World, "sharing">,
): void {
  if (mount?.what === sharing.path) {
    if (isAlive) bound.set(mount.where, sharing.bind(machine));
    else bound.delete(mount.where);
  } else if (isAlive) {
    for (const path of mountsFor) {
      const found = bound.get(path);
      if (found) sharing.used(name, machine, found);
    }
  }
}

/** The look at storage over a connection, as in src/features/volumes/scripts.ts. */
export const looksOver =
  (
    connection: SimulatedConnection,
    at: string,
    { sharing }: Pick<World, "sharing">,
  ): MachineLink["inspectStorage"] =>
  (question) =>
    connection
      .ask({
        what: question.verb === "look" ? "read" : `mark ${question.what}`,
        by: "files",
        run: ({ bound }, answer: (look: ReturnType<typeof lookInto>) => void) => {
          const used = question.wheres.flatMap((where) => bound.get(where) ?? [])[0];
          answer(lookInto(used ?? sharing.at(at), question, used !== undefined));
        },
      })
      .catch(() => undefined);
