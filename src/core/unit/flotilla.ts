import { FlotillaError } from "../../util/error.ts";
import { hooksOf } from "../feature.ts";
import { firstFormat, introducedIn } from "../format.ts";
import { coreOptions, readFiles } from "./core-options.ts";
import { type Assignment, positionIn } from "./file.ts";
import type { OptionHooks } from "./hooks.ts";
import {
  commentIn,
  type FlotillaOption,
  invalidOption,
  type OptionContext,
  takesTimeSpan,
} from "./option.ts";
import { assignmentsIn, listOf, type ParseContext, placeOf, warn } from "./parse-context.ts";
import { expandSpecifiers } from "./specifier.ts";
import { type NamedPort, parseEarlierSpan, parseSystemdSpan, parseTimeSpan } from "./values.ts";

/** The options of `[X-Flotilla]`, which fleet never had. Features add their own fields. */
export interface FlotillaOptions {
  /** Whether it must never run twice; undefined: decided by whether it needs a mount. */
  readonly exclusive: boolean | undefined;
  /** Units that must be active, on any machine, before this one starts. */
  readonly after: readonly string[];
  /** How many instances of its template may be on one machine. */
  readonly maxPerMachine: number | undefined;
  /** The metadata key over whose values the instances of its template are spread. */
  readonly spreadBy: string | undefined;
  readonly needs: Reservation;
  /** What happens after a failure; undefined: failures are not remembered. */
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
}

/** What a unit reserves on a machine. */
export interface Reservation {
  readonly memoryBytes: number;
  /** In thousandths of a core. */
  readonly cpuMilli: number;
}

/** A file in File= or Secret=. */
export interface WantedFile {
  readonly name: string;
  readonly mode: number;
  readonly isSecret: boolean;
}

const section = "X-Flotilla";
const tables = new WeakMap<readonly OptionHooks[], ReadonlyMap<string, FlotillaOption>>();

/** Every option of `[X-Flotilla]` by name, in the order of the manual. Others are errors. */
export function flotillaOptions(): ReadonlyMap<string, FlotillaOption> {
  const hooks = hooksOf("options");
  const known = tables.get(hooks);
  if (known) return known;
  const ranked = [coreOptions, ...hooks.map(({ options = [] }) => options)].flatMap((options) => {
    let rank = Number.MAX_SAFE_INTEGER;
    return options.map((option) => {
      rank = option.rank ?? rank;
      return { option, rank };
    });
  });
  const table = new Map(ranked.sort((a, b) => a.rank - b.rank).map(({ option }) => [option.name, option]));
  tables.set(hooks, table);
  return table;
}

/**
 * Reads `[X-Flotilla]`. A mistake in it is an error and not a warning, because only Flotilla reads this section.
 * @throws FlotillaError `flotilla-option-unknown`, `flotilla-option-invalid`
 */
export function readFlotillaOptions(ctx: OptionContext): FlotillaOptions {
  const used = new Set(assignmentsIn(ctx, section).map((assignment) => optionOf(ctx, assignment)));
  let format = Math.max(firstFormat, ...[...used].map((option) => formatOf(ctx, option)));
  const fields: Partial<FlotillaOptions> = {};
  const implied: WantedFile[] = [];
  for (const option of ctx.options.values()) {
    const read = option.read?.(ctx, fields);
    Object.assign(fields, read);
    if (read?.files) implied.push(...read.files);
    format = Math.max(format, read?.format ?? format);
  }
  const listed = readFiles(ctx).filter((file) => !implied.some(({ name }) => name === file.name));
  // Whoever declares a field also declares the option that reads it.
  return { ...fields, format, files: [...listed, ...implied] } as FlotillaOptions;
}

function optionOf(ctx: OptionContext, { key, line }: Assignment): FlotillaOption {
  const option = ctx.options.get(key);
  if (option) return option;
  throw new FlotillaError("flotilla-option-unknown", `unknown option ${key}= in [${section}]`, {
    at: placeOf(ctx, line),
    hint: `valid options: ${[...ctx.options.keys()].map((name) => `${name}=`).join(" ")}`,
  });
}

/** A member that does not know an option, or the spelling of its value, would refuse the unit and stop at it. */
function formatOf(ctx: ParseContext, option: FlotillaOption): number {
  const values = listOf(ctx, section, option.name).flatMap(
    ({ value }) => expandSpecifiers(value, ctx.name) ?? [],
  );
  const last = values.at(-1);
  const isNewSpan =
    last !== undefined &&
    takesTimeSpan(option) &&
    last !== "infinity" &&
    parseEarlierSpan(last) === undefined;
  const isNewSpelling = isNewSpan || option.hasNewSpelling?.(values);
  return Math.max(
    option.format ?? firstFormat,
    isNewSpelling ? introducedIn["systemd-spellings"] : firstFormat,
  );
}

/** Some options say where one placement goes, and a global unit has no placement. */
export function refusePlacingOfGlobal(ctx: OptionContext): void {
  for (const { key, line } of assignmentsIn(ctx, section)) {
    const { isForPlacement, globalHint = "a global unit runs on every matching machine" } =
      ctx.options.get(key) ?? {};
    if (isForPlacement) throw invalidOption(ctx, line, `${key}= cannot be used with Global=`, globalHint);
  }
}

/**
 * Warns of values in `[X-Flotilla]` that do not mean what their author probably thinks. They cannot be errors, because every member
 * parses stored units again, and earlier releases accepted them.
 */
export function warnOfMisreadValues(ctx: OptionContext): void {
  const keys = new Set(assignmentsIn(ctx, section).map(({ key }) => key));
  const assignments = [...keys].flatMap((key) => listOf(ctx, section, key)).sort((a, b) => a.line - b.line);
  const seen = new Map<string, number>();
  for (const assignment of assignments) {
    const { key, value, line } = assignment;
    const option = ctx.options.get(key);
    const misread =
      describeComment(ctx, assignment) ??
      option?.describeMisread?.(value) ??
      describeMisreadSpan(ctx, assignment);
    if (misread !== undefined) warn(ctx, line, misread);

    const repeat = option?.isSingleIn?.(ctx) ? undefined : option?.repeat;
    if (repeat === "adds") continue;
    const position = positionIn(ctx.file, line);
    const text = expandSpecifiers(value, ctx.name) ?? value;
    for (const name of repeat?.keysOf(text) ?? [key]) {
      // A drop-in is meant to override. File= and Secret= share their names.
      const slot = JSON.stringify([position.dropIn, repeat?.per ?? "", name]);
      const earlier = seen.get(slot);
      seen.set(slot, position.line);
      if (earlier === undefined) continue;
      const rule = repeat ? `takes one value for ${name}` : "takes one value";
      warn(ctx, line, `${key}= ${rule}, so this one replaces the one on line ${earlier}; remove one of them`);
    }
  }
}

function describeComment(ctx: OptionContext, assignment: Assignment): string | undefined {
  const comment = commentIn(ctx, assignment);
  return (
    comment && `"${comment}" is part of the value of ${assignment.key}=: a comment must be on its own line`
  );
}

function describeMisreadSpan(ctx: OptionContext, { key, value }: Assignment): string | undefined {
  const ms = takesTimeSpan(ctx.options.get(key)) ? parseTimeSpan(value) : undefined;
  if (ms === undefined || ms === parseSystemdSpan(value)) return undefined;
  return `${key}=${value} is taken as ${ms} ms, unlike in systemd: write at most nine digits and three decimals`;
}
