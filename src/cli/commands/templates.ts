import type { Command } from "commander";
import type { Template } from "../../template/template.ts";
import { print, printJson, printLines } from "../output/terminal.ts";

export function define(command: Command): void {
  command
    .argument("[template]", "name of a shipped template, or path of a .njk file")
    .option("--json", "print the result as JSON")
    .action(async (name: string | undefined, { json }: { json?: boolean }) => {
      const { findTemplate, listTemplates } = await import("../../template/find.ts");
      const templates = name === undefined ? await listTemplates() : [await findTemplate(name)];
      if (json) printJson(templates.map(toJson));
      else if (name === undefined) await printList(templates);
      else for (const template of templates) await printExplanation(template);
    });
}

async function printList(templates: readonly Template[]): Promise<void> {
  const { formatTable } = await import("../output/table.ts");
  const rows = templates.map(({ name, summary }) => [name, summary]);
  printLines(formatTable([["TEMPLATE", "MEANING"], ...rows]));
}

async function printExplanation(template: Template): Promise<void> {
  const { exampleCommands, needsCluster } = await import("../../template/render.ts");
  const { name, summary, unit, needs, source, parameters } = template;
  print(`${name}: ${summary}`);
  print(`renders ${unit}, from ${source}`);
  if (needs !== undefined) print(`needs ${needs}`);
  for (const [parameter, { type, default: value, meaning }] of Object.entries(parameters)) {
    const standard = value === undefined ? "required" : `default ${JSON.stringify(value)}`;
    print(`\n  ${parameter} (${type}, ${standard})\n      ${meaning}`);
  }
  if (template.files.length > 0) print(`\nrequires a cluster; includes ${template.files.join(", ")}`);
  else if (!needsCluster(template) && isWhole(template)) {
    print("\nto install it with plain systemd, without a cluster:");
    for (const command of exampleCommands(template)) print(`  ${command}`);
  }
}

/** Whether all required parameters have an example. A user's own template may lack some. */
const isWhole = ({ parameters }: Template): boolean =>
  Object.values(parameters).every(
    ({ default: value, example }) => value !== undefined || example !== undefined,
  );

function toJson({ name, summary, unit, needs, source, parameters }: Template): object {
  const list = Object.entries(parameters).map(([parameter, { type, default: value, example, meaning }]) => ({
    name: parameter,
    type,
    default: value ?? null,
    example: example ?? null,
    required: value === undefined,
    meaning,
  }));
  return { name, summary, unit, needs: needs ?? null, source, parameters: list };
}
