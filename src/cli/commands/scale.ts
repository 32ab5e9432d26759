// `flotillactl scale` starts or destroys numbered instances of a template until there are as many as the user wants. It
// asks before it removes an instance that has data. ../units/scale-plan.ts chooses the instances.

import type { Command } from "commander";
import { UNITS_PER_REQUEST_MAX } from "../../api/contract/parts.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { parseUnitName } from "../../core/unit/name.ts";
import { parseUnit } from "../../core/unit/unit.ts";
import { isQuadlet, serviceOf } from "../../features/containers/options.ts";
import { FlotillaError } from "../../util/error.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { parseUnitArgument, type UnitArgument } from "../arguments/unit-args.ts";
import { usageError } from "../exit.ts";
import { callMachine } from "../machines/names.ts";
import { printJson, requireConsent, reserveStdoutForJson, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { tellingOtherStops } from "../units/other-stops.ts";
import { confirmInForce, superseded } from "../units/request.ts";
import { resolveUnits } from "../units/resolve.ts";
import { type BackupUnit, lossOf, planScale, type ScalePlan } from "../units/scale-plan.ts";
import { expectGoal } from "../units/wait.ts";
import { runStartVerb } from "./start.ts";
import { runStopVerb } from "./stop.ts";

interface Options extends WaitOptions {
  readonly yes?: boolean;
  readonly force?: boolean;
  readonly json?: boolean;
}

async function scale(given: string, digits: string, options: Options, command: Command): Promise<void> {
  const template = templateIn(given);
  const count = countIn(digits);
  const session = await openSession(command);
  if (options.json) reserveStdoutForJson();
  await runStartVerb("submit", [given], options, session);

  const { units } = await session.client.units({ text: true });
  const plan = planScale(template.name, count, units);
  const starting = await refuseTaken(session, template, plan.wanted);
  await confirmRemoval(plan, units, options, session);

  // Also wait for instances that were started earlier, because they may still be starting.
  const asked = options.block ? plan.wanted : starting;
  if (asked.length > 0) {
    await runStartVerb("start", asked.map(pathBeside(template)), { ...options, keepsJobs: true }, session);
  }

  for (const { name } of plan.surplus) {
    await tellingOtherStops(session.client, () => runStopVerb("destroy", [name], options, session));
  }

  const removed = plan.surplus.map(({ name }) => name);
  if (options.block) {
    const timeoutMs = timeoutMsOf(options);
    await expectGoal(session, { names: plan.stopping, goal: "gone", timeoutMs, isPatient: true });
    await confirmInForce(session.client, { names: plan.wanted, goal: "launched" });

    const [added] = planScale(template.name, count, (await session.client.units()).units).surplus;
    if (added) throw superseded("added", added.name);
  }

  if (options.json) return printJson({ template: template.name, count, started: starting, removed });

  if (starting.length + removed.length === 0) {
    tell(`${template.name} already has ${count} ${count === 1 ? "instance" : "instances"}`);
  }
}

/** @throws FlotillaError `unit-not-template` */
function templateIn(given: string): UnitArgument {
  const file = parseUnitArgument(given);
  const argument = isQuadlet(file.name) ? parseUnitArgument(serviceOf(file.name)) : file;
  if (parseUnitName(argument.name).isTemplate) return argument;

  const { prefix, type } = parseUnitName(argument.name);
  throw new FlotillaError("unit-not-template", `${argument.name} is not a template unit`, {
    hint: `only template units, such as ${prefix}@.${type}, can be scaled`,
  });
}

/** @throws FlotillaError `usage` */
function countIn(digits: string): number {
  if (/^\d{1,4}$/.test(digits) && Number(digits) <= UNITS_PER_REQUEST_MAX) return Number(digits);

  throw usageError(
    `invalid number of instances: ${digits}`,
    `specify a whole number from 0 to ${UNITS_PER_REQUEST_MAX}`,
  );
}

/** The path of an instance's own file, beside the template's. */
const pathBeside =
  ({ path, name }: UnitArgument) =>
  (instance: string): string =>
    path.slice(0, path.length - name.length) + instance;

/**
 * Returns the instances that have to be started. A running instance keeps its definition, even if it differs.
 * @throws FlotillaError `unit-name-taken` if a stopped instance differs from the template
 */
async function refuseTaken(
  { client }: Session,
  template: UnitArgument,
  wanted: readonly string[],
): Promise<string[]> {
  if (wanted.length === 0) return [];

  const found = await resolveUnits(client, wanted.map(pathBeside(template)).map(parseUnitArgument), true);
  const others = found.filter(
    ({ known, local }) => known !== undefined && local !== undefined && known.hash !== local.unit.hash,
  );

  const taken = others.filter(({ known }) => known?.desired !== "launched").map(({ name }) => name);
  if (taken.length > 0) {
    throw new FlotillaError(
      "unit-name-taken",
      `nothing was changed: ${taken.join(", ")} ${taken.length === 1 ? "differs" : "differ"} from template ${template.name}`,
      {
        hint: "destroy the instance first, or update it from the template with flotillactl submit --replace",
      },
    );
  }

  for (const { name } of others) {
    tell(`Warning: the running instance ${name} differs from template ${template.name}`);
  }

  return found.filter(({ known }) => known?.desired !== "launched").map(({ name }) => name);
}

/** @throws FlotillaError `not-confirmed` if an instance with data would be removed, and the user does not agree */
async function confirmRemoval(
  { surplus }: ScalePlan,
  units: readonly UnitView[],
  options: Options,
  { signal }: Session,
): Promise<void> {
  if (surplus.length === 0) return;

  const savers = units.flatMap(backupUnitsIn);
  const lines = surplus.map((unit) => {
    const where = unit.machine ? ` on ${callMachine(unit.machine)}` : "";
    const loss = lossOf(unit, savers);
    return {
      isLoss: loss !== undefined,
      text: `${unit.name}${where}${loss === undefined ? "" : `: ${loss}`}`,
    };
  });

  tell(`Instances to remove, in this order:\n${lines.map(({ text }) => `  ${text}`).join("\n")}`);
  if (lines.some(({ isLoss }) => isLoss)) {
    await requireConsent("Remove them", options.yes || options.force, signal, {
      advice: "the data of removed instances stays on their machines",
    });
  }
}

function backupUnitsIn({ name, text = "" }: UnitView): BackupUnit[] {
  if (!text.includes("Backup=")) return [];
  const { backup } = parseUnit(name, text).flotilla;
  return backup === undefined ? [] : [{ by: name, of: backup.of }];
}

export function define(command: Command): void {
  command
    .argument("<unit>", "name or file of a template unit, such as app@.service")
    .argument("<count>", "number of instances; they are numbered from 1")
    .addHelpText(
      "after",
      `
Missing instances are started in parallel. Surplus instances are destroyed one
at a time, highest number first. Removing an instance that is exclusive or has
backups requires confirmation; its data stays on its machine. Instances with
non-numeric names are not affected.`,
    );

  addWaitOptions(command)
    .option("-y, --yes", "remove instances that have data without asking for confirmation")
    .option("--force", "same as --yes")
    .option("--json", "print the started and removed instances as JSON")
    .action(scale);
}
