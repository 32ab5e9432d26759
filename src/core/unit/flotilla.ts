// The section [X-Flotilla] of a unit file has the options that fleet never had. This file reads it with the declarations
// of the core (core-options.ts) and of the features. Every member parses stored units again, so a value that was once
// accepted may later be a fault (misread-values.ts), but no error of the parser.

import { FlotillaError } from "../../util/error.ts";
import { mostSimilar } from "../../util/similar.ts";
import { hooksOf, indexInOrder } from "../feature.ts";
import { firstFormat, introducedIn } from "../format.ts";
import { coreOptions } from "./core-options.ts";
import type { Assignment } from "./file.ts";
import type { OptionHooks } from "./hooks.ts";
import { type FlotillaOption, invalidOption, type OptionContext, section } from "./option.ts";
import { assignmentsIn, placeOf } from "./parse-context.ts";
import type { NamedPort } from "./values.ts";
import { readFiles, type WantedFile } from "./wanted-files.ts";

/** The options of `[X-Flotilla]`, which fleet never had. Features add their own fields. */
export interface FlotillaOptions {
  /** Whether it must never run twice. If undefined, `isExclusive` derives it. */
  readonly exclusive: boolean | undefined;
  /** Units that must be active, on any machine, before this one starts. */
  readonly after: readonly string[];
  /** How many instances of its template may be on one machine. */
  readonly maxPerMachine: number | undefined;
  /** The metadata key over whose values the instances of its template are spread. */
  readonly spreadBy: string | undefined;
  readonly needs: Reservation;
  /** The action after a failure. If undefined, failures are not recorded. */
  readonly onFailure: "stay" | "move" | undefined;
  /** How often it moves because of failures before it is given up. */
  readonly onFailureLimit: number;
  /** Its ports, for DNS. */
  readonly ports: readonly NamedPort[];
  /** Whether it returns to its former machine. */
  readonly sticky: boolean;
  /** FailoverDelay= in whole seconds. */
  readonly failoverDelayS: number | undefined;
  /** The format that its options need. */
  readonly format: number;
  /** The files that are submitted with it, beside its unit file. */
  readonly files: readonly WantedFile[];
  /** Whether a change of those files reloads it. */
  readonly reloadsOnChange: boolean;
}

/** What a unit reserves on a machine. */
export interface Reservation {
  readonly memoryBytes: number;
  /** In thousandths of a core. */
  readonly cpuMilli: number;
}

const tables = new WeakMap<readonly OptionHooks[], ReadonlyMap<string, FlotillaOption>>();

/** Every option of `[X-Flotilla]` by name, in the order of the manual. Others are errors. */
export function flotillaOptions(): ReadonlyMap<string, FlotillaOption> {
  const hooks = hooksOf("options");
  const known = tables.get(hooks);
  if (known) return known;

  const ranked = [coreOptions, ...hooks.map(({ options = [] }) => options)].flatMap(withRanks);
  const table = new Map(ranked.sort((a, b) => a.rank - b.rank).map(({ option }) => [option.name, option]));
  tables.set(hooks, table);
  return table;
}

/** An option that `Order` does not list follows the nearest listed one that is declared before it, or else comes last. */
function withRanks(options: readonly FlotillaOption[]): { option: FlotillaOption; rank: number }[] {
  const listed = options.map(({ name }) => indexInOrder("options", name));
  return options.map((option, index) => ({
    option,
    rank: listed.slice(0, index + 1).findLast((rank) => rank !== undefined) ?? Number.MAX_SAFE_INTEGER,
  }));
}

/**
 * Reads `[X-Flotilla]`. A mistake in it is an error and not a warning, because only Flotilla reads this section.
 * @throws FlotillaError `flotilla-option-unknown`, `flotilla-option-invalid`
 */
export function readFlotillaOptions(ctx: OptionContext): FlotillaOptions {
  const used = new Set(assignmentsIn(ctx, section).map((assignment) => optionOf(ctx, assignment)));
  let format = Math.max(firstFormat, ...[...used].map((option) => option.format ?? firstFormat));
  const fields: Partial<FlotillaOptions> = {};
  const implied: WantedFile[] = [];

  for (const option of ctx.options.values()) {
    const read = option.read?.(ctx, fields);
    Object.assign(fields, read);
    if (read?.files) implied.push(...read.files);
    format = Math.max(format, read?.format ?? format);
  }

  const stated = readFiles(ctx);
  if (stated.some(({ path }) => path !== undefined)) format = Math.max(format, introducedIn["file-paths"]);

  // An option that implies a file decides its mode, and whether it is secret.
  const listed = stated.filter((file) => !implied.some(({ name }) => name === file.name));
  const others = implied.map((file) => ({ ...stated.findLast(({ name }) => name === file.name), ...file }));

  // Every field is declared together with the option that reads it.
  return { ...fields, format, files: [...listed, ...others] } as FlotillaOptions;
}

function optionOf(ctx: OptionContext, { key, line }: Assignment): FlotillaOption {
  const option = ctx.options.get(key);
  if (option) return option;

  const names = [...ctx.options.keys()];
  const meant = names.find((name) => name.toLowerCase() === key.toLowerCase()) ?? mostSimilar(key, names);

  throw new FlotillaError("flotilla-option-unknown", `unknown option ${key}= in [${section}]`, {
    at: placeOf(ctx, line),
    hint: meant ? `did you mean ${meant}=?` : `valid options: ${names.map((name) => `${name}=`).join(" ")}`,
  });
}

/** Refuses the options that concern a placement, because a global unit has none. */
export function refusePlacingOfGlobal(ctx: OptionContext): void {
  for (const { key, line } of assignmentsIn(ctx, section)) {
    const { isForPlacement, globalHint = "a global unit runs on every matching machine" } =
      ctx.options.get(key) ?? {};
    if (isForPlacement) throw invalidOption(ctx, line, `${key}= cannot be used with Global=`, globalHint);
  }
}
