// `flotillactl cat` prints the definition of a unit as the cluster has it, with its drop-ins and a list of its other
// files.

import type { Command } from "commander";
import type { UnitView } from "../../api/contract/unit.ts";
import { placeOfAttachment } from "../../core/unit/attachment.ts";
import { FlotillaError } from "../../util/error.ts";
import { unitNamesOf } from "../arguments/unit-args.ts";
import { print, show } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { expandGlobs, expandProjects, hintFor } from "../units/selection.ts";

const endLine = (text: string) => (text === "" || text.endsWith("\n") ? text : `${text}\n`);

/** A drop-in is printed as by `systemctl cat`, so that the output is one unit file. Of other files only the size and mode are printed. */
function describeFile(unit: string, { text = "", ...file }: NonNullable<UnitView["files"]>[number]): string {
  const place = placeOfAttachment(unit, file);
  if (file.kind === "drop-in") return `\n# ${place}\n${endLine(text)}`;

  const mode = file.mode.toString(8).padStart(4, "0");
  return `\n# ${place} (${file.isSecret ? "secret" : `${Buffer.byteLength(text)} bytes, ${mode}`})\n`;
}

/** A unit file with its drop-ins, as one text, and what else belongs to the unit. */
export const formatContents = (
  unit: string,
  { text = "", files = [] }: Pick<UnitView, "text" | "files">,
): string => endLine(text) + files.map((file) => describeFile(unit, file)).join("");

export function define(command: Command): void {
  command
    .argument("[unit...]", "units, Compose projects, or quoted glob patterns such as 'app@*'")
    .action(async (given: string[], _options: unknown, self: Command) => {
      const { client } = await openSession(self);
      const expanded = await expandGlobs(client, await expandProjects(client, given));
      const names = unitNamesOf(expanded);
      const { units } = await client.units({ names, text: true });
      const known = new Map(units.map((unit) => [unit.name, unit]));

      for (const [index, name] of names.entries()) {
        const unit = known.get(name);
        if (unit?.text === undefined) {
          throw new FlotillaError("unit-not-found", `unit ${name} not found`, {
            hint: (await hintFor(client, name)) ?? "run flotillactl list-unit-files to see all units",
          });
        }

        if (names.length > 1) print(`${index > 0 ? "\n" : ""}# ${name}`);
        show(formatContents(name, unit));
      }
    });
}
