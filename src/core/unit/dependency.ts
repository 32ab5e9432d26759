// Reads the options by which a unit names other units, such as Requires=, After= and WantedBy=, together with the
// dependencies that systemd implies. The scheduler derives from them which units must share a machine, so each follows
// systemd's own rules.

import { expandSpecifiers, isUnitName, type UnitName } from "./name.ts";
import {
  assignmentsIn,
  expandItem,
  fault,
  type Item,
  isSet,
  lastOf,
  listOf,
  type ParseContext,
  warn,
  wordsOf,
} from "./parse-context.ts";
import { splitWords } from "./values.ts";

const requirements = ["Requires", "BindsTo", "Requisite"];

/**
 * The units in Requires=, BindsTo= and Requisite=, and the unit's slice, each once. An empty assignment changes nothing:
 * dependencies cannot be reset (systemd.unit(5)), so the unit would not start on a machine without them.
 */
export function readRequirements(ctx: ParseContext): string[] {
  const assignments = assignmentsIn(ctx, "Unit").filter(({ key }) => requirements.includes(key));
  const named = unitNames(ctx, wordsOf(ctx, assignments, "keep"));
  return [...new Set([...named, ...slicesAbove(ctx)])];
}

/** The units in After= and Before=, each once. systemd stops units in the reverse order of their start. */
export function readOrder(ctx: ParseContext): { readonly after: string[]; readonly before: string[] } {
  const assignments = assignmentsIn(ctx, "Unit");

  const named = (option: string) =>
    wordsOf(
      ctx,
      assignments.filter(({ key }) => key === option),
      "keep",
    )
      .map(({ text }) => instanceFor(ctx.name, text))
      .filter(isUnitName);

  return { after: [...new Set(named("After"))], before: [...new Set(named("Before"))] };
}

/**
 * The units in these options of [Unit], with their lines. Whatever systemd would ignore, or only a machine can expand, is
 * left out without an error, because stored units may contain it.
 */
export function readNamed(
  ctx: ParseContext,
  options: readonly string[],
): (Item & { readonly option: string })[] {
  return assignmentsIn(ctx, "Unit")
    .filter(({ key }) => options.includes(key))
    .flatMap(({ key, value, line }) =>
      (splitWords(value, "keep") ?? [])
        .flatMap((word) => expandSpecifiers(word, ctx.name) ?? [])
        .map((word) => ({ text: instanceFor(ctx.name, word), line, option: key })),
    )
    .filter(({ text }) => isUnitName(text) && text !== ctx.name.name);
}

export const wantOptions = ["Wants", "Upholds"];
export const handlerOptions = ["OnFailure", "OnSuccess"];

/** The relations by which systemd starts or stops other units, without keeping them on one machine. */
export function readWeakRelations(
  ctx: ParseContext,
): Record<"wants" | "handlers" | "failureHandlers" | "stopsWith" | "stops", string[]> {
  const names = (options: readonly string[]): string[] => [
    ...new Set(readNamed(ctx, options).map(({ text }) => text)),
  ];

  return {
    wants: names(wantOptions),
    handlers: names(handlerOptions),
    failureHandlers: names(["OnFailure"]),
    stopsWith: names(["PartOf", "StopPropagatedFrom"]),
    stops: names(["PropagatesStopTo"]),
  };
}

/** The slice of a unit, or the parent of a slice. systemd starts them first, and stops them last. */
function slicesAbove(ctx: ParseContext): string[] {
  const { type, name } = ctx.name;
  if (type === "slice") return name.includes("-", 1) ? [`${name.slice(0, name.lastIndexOf("-"))}.slice`] : [];

  const slice = readSlice(ctx);
  return slice === undefined ? [] : [slice.text];
}

/** Slice= of a unit that has processes. */
export function readSlice(ctx: ParseContext): Item | undefined {
  const { type } = ctx.name;
  const section = type.charAt(0).toUpperCase() + type.slice(1);
  const slice = ["service", "socket", "mount", "swap"].includes(type)
    ? lastOf(ctx, section, "Slice")
    : undefined;

  return slice && isUnitName(slice.text) ? slice : undefined;
}

/**
 * The units that this one activates: Unit= of a timer or path, Service= of a socket, or the mount of an automount, by
 * default the unit of the same name; and the units that a target wants. For a service it is Sockets=, the same relation in
 * reverse.
 */
export function readTriggers(ctx: ParseContext): string[] {
  const { name } = ctx;
  switch (name.type) {
    case "timer":
      return [triggeredBy(ctx, "Timer")];
    case "path":
      return [triggeredBy(ctx, "Path")];
    case "automount":
      return [sibling(ctx, "mount").text];
    case "service":
      return unitNames(ctx, wordsOf(ctx, listOf(ctx, "Service", "Sockets"), "keep"));
    case "socket": {
      if (isSet(ctx, "Socket", "Accept")) return [`${name.prefix}@.service`];

      const service = lastOf(ctx, "Socket", "Service");

      // Only here systemd ignores a template instead of making an instance.
      const isOne = service !== undefined && !service.text.includes("@.");
      return unitNames(ctx, [isOne ? service : sibling(ctx, "service")]);
    }
    case "target":
      return unitNames(ctx, wordsOf(ctx, wantsOf(ctx), "keep"));
    default:
      return [];
  }
}

/** Unit= of a timer or path. Unlike elsewhere, the first valid value counts, and an empty one resets nothing (systemd 252). */
function triggeredBy(ctx: ParseContext, section: "Timer" | "Path"): string {
  const assignments = assignmentsIn(ctx, section).filter(({ key }) => key === "Unit");
  const items = assignments.flatMap((assignment) => expandItem(ctx, assignment.value, assignment) ?? []);
  const [first, ...others] = validUnits(ctx, items).filter(({ text }) => text !== ctx.name.name);
  if (first === undefined) return sibling(ctx, "service").text;

  for (const { text, line } of others) {
    if (text === first.text) continue;
    fault(ctx, line, `Unit=${text} has no effect: systemd uses only the first value, ${first.text}`);
  }

  return first.text;
}

const wantsOf = (ctx: ParseContext) =>
  assignmentsIn(ctx, "Unit").filter(({ key }) => wantOptions.includes(key));

function sibling({ name }: ParseContext, type: "service" | "mount"): Item {
  return { text: `${name.name.slice(0, name.name.lastIndexOf("."))}.${type}`, line: 0 };
}

function unitNames(ctx: ParseContext, items: readonly Item[]): string[] {
  return [...new Set(validUnits(ctx, items).map(({ text }) => text))];
}

function validUnits(ctx: ParseContext, items: readonly Item[]): Item[] {
  return items.flatMap(({ text, line }) => {
    const name = instanceFor(ctx.name, text);
    if (isUnitName(name)) return { text: name, line };

    fault(
      ctx,
      line,
      `${JSON.stringify(text)} is not a unit name, so systemd ignores it: write the whole name, such as db.service`,
    );
    return [];
  });
}

/**
 * systemd makes an instance of a template that a unit names: `db@.service` in `app@1.service` is `db@1.service`, and in
 * `app.service` it is `db@app.service`. In a template it stays a template.
 */
function instanceFor({ instance, prefix }: UnitName, named: string): string {
  return named.replace(/^([^@]+@)(?=\.[^.]+$)/, (template) => template + (instance ?? prefix));
}

/** Options of `[Install]` that have no effect in a cluster, with the alternative to each. */
const unmet = new Map(
  Object.entries({
    Alias: "the cluster identifies a unit only by its file name",
    Also: "start those units explicitly",
    DefaultInstance: "start an instance by its name",
  }),
);

/**
 * Units that want this one when it is enabled. Flotilla never enables units. But if the cluster has such a target, the target
 * starts the unit, because a drop-in on the machine says so.
 */
export function readInstall(ctx: ParseContext, option: "WantedBy" | "RequiredBy"): string[] {
  const assignments = assignmentsIn(ctx, "Install").filter(({ key }) => key === option);
  const names = wordsOf(ctx, assignments, "keep").map(({ text }) => text);
  return [...new Set(names.filter(isUnitName))];
}

/**
 * `[Install]` is for `systemctl enable`, which the cluster never runs: a machine that reboots must not start a unit that has
 * moved. (fleet enabled units, and systemd started them unnoticed.) WantedBy=multi-user.target and the like are in almost every
 * unit file, and mean what `flotillactl start` does. Other options get a warning.
 */
export function warnOfInstall(ctx: ParseContext): void {
  for (const { key, value, line } of assignmentsIn(ctx, "Install")) {
    const instead = unmet.get(key);
    if (instead !== undefined) {
      warn(ctx, line, `${key}=${value} has no effect, since units are never enabled: ${instead}`);
    }
  }
}

/**
 * fleet enabled units, so a sidekick started with its service. Here it does so only if it is always on the same machine:
 * `companions` are the units of which that is known.
 */
export function warnOfSidekick(ctx: ParseContext, companions: readonly string[]): void {
  const known = new Set(companions);
  for (const option of ["WantedBy", "RequiredBy"] as const) {
    const line = assignmentsIn(ctx, "Install").find(({ key }) => key === option)?.line ?? 1;
    for (const name of readInstall(ctx, option)) {
      if (!name.endsWith(".service") || known.has(name)) continue;

      const way = `add MachineOf=${name} to [X-Fleet], or start both`;
      warn(ctx, line, `${option}=${name} does not start this unit together with ${name}: ${way}`);
    }
  }
}
