// The section [X-Fleet] of a unit file says where the unit may run. Flotilla reads it exactly as CoreOS fleet did,
// including fleet's quoting and error messages, so that existing unit files keep their meaning. flotilla.ts reads the
// options that fleet never had.

import { FlotillaError } from "../../util/error.ts";
import { mostSimilar } from "../../util/similar.ts";
import type { Assignment } from "./file.ts";
import { isMalformedGlob, matchGlob } from "./glob.ts";
import { expandFleetSpecifiers, isUnitName } from "./name.ts";
import type { DocumentedOption, OptionContext } from "./option.ts";
import { assignmentsIn, fault, type Item, type ParseContext, placeOf, warn } from "./parse-context.ts";
import { parseBoolean } from "./values.ts";

/** What `[X-Fleet]` says, with fleet v1.0.0's meaning. */
export interface FleetOptions {
  /** The only machine that may run it, by its full id. */
  readonly machineId: string | undefined;
  /** Units that must be scheduled on the same machine. */
  readonly machineOf: readonly string[];
  /** The same key several times: any of the values; different keys: all of them. */
  readonly metadata: readonly { readonly key: string; readonly value: string }[];
  /** Globs of units that must not be scheduled on the same machine. */
  readonly conflicts: readonly string[];
  /** Globs of units that have to leave the machine. */
  readonly replaces: readonly string[];
  readonly isGlobal: boolean;
}

/** Every option of `[X-Fleet]`. readFleetOptions warns about others. */
export const fleetOptionTable = [
  {
    name: "MachineID",
    formerly: ["X-ConditionMachineID", "X-ConditionMachineBootID"],
    value: "ID",
    meaning:
      "Runs the unit only on the machine with this full ID, as shown by list-machines --full. Only the " +
      "first value is used. Cannot be combined with MachineOf=, Conflicts=, Global= or Replaces=.",
  },
  {
    name: "MachineOf",
    formerly: ["X-ConditionMachineOf"],
    value: "UNIT",
    meaning:
      "Places the unit on the same machine as UNIT; the two move together. Chains are allowed, but a " +
      "cycle is an error. If specified several times, every value applies.",
  },
  {
    name: "MachineMetadata",
    formerly: ["X-ConditionMachineMetadata"],
    value: "KEY=VALUE",
    meaning:
      "Restricts the unit to machines with this metadata. If a key is repeated, any of its values " +
      "matches; different keys must all match. Quote several pairs on one line: " +
      'MachineMetadata="disk=ssd" "zone=a".',
  },
  {
    name: "Conflicts",
    formerly: ["X-Conflicts"],
    value: "GLOB...",
    meaning:
      "Never places the unit on the same machine as a unit whose name matches. The rule applies in both " +
      "directions and includes global units. A unit never conflicts with itself. Cannot be combined with " +
      "MachineID= or Replaces=. Double a name's backslashes.",
  },
  {
    name: "Global",
    value: "yes|no",
    meaning:
      "Runs the unit on every machine that matches its metadata and has no conflicting unit. Can be " +
      "combined only with MachineMetadata= and Conflicts=.",
  },
  {
    name: "Replaces",
    value: "GLOB...",
    meaning:
      "Lets the unit displace units whose names match: they move from its machine to another machine. " +
      "Cannot be combined with Global=, Conflicts= or MachineID=.",
  },
] as const satisfies readonly DocumentedOption[];

const section = "X-Fleet";

/** The names of each option, in the order in which fleet checked them. */
const machineIdKeys = ["MachineID", "X-ConditionMachineID", "X-ConditionMachineBootID"];
const machineOfKeys = ["X-ConditionMachineOf", "MachineOf"];
const metadataKeys = ["X-ConditionMachineMetadata", "MachineMetadata"];
const conflictsKeys = ["X-Conflicts", "Conflicts"];
const replacesKeys = ["Replaces"];
const globalKeys = ["Global"];
export const fleetKeys = namesOf(fleetOptionTable);

/**
 * Reads `[X-Fleet]` exactly as fleet did: values add up, and an empty one does not reset them.
 * @throws FlotillaError `fleet-options-conflict` with fleet's message for options that exclude each other
 */
export function readFleetOptions(ctx: OptionContext): FleetOptions {
  const assignments = assignmentsIn(ctx, section);
  for (const { key, value, line } of assignments) {
    if (!fleetKeys.includes(key)) {
      reportUnknown(ctx, key, line);
      continue;
    }

    const [comment] = /(?<=[ \t])#.*/.exec(value) ?? [];
    if (comment !== undefined) {
      fault(ctx, line, `"${comment}" is part of the value of ${key}=: a comment must be on its own line`);
    }
  }

  const valuesOf = (keys: readonly string[]): Item[] =>
    keys.flatMap((key) =>
      assignments
        .filter((assignment) => assignment.key === key)
        .flatMap((assignment) => expand(ctx, assignment)),
    );

  const found: Found = {
    machineId: valuesOf(machineIdKeys).slice(0, 1),
    machineOf: valuesOf(machineOfKeys),
    conflicts: valuesOf(conflictsKeys).flatMap(splitFields),
    replaces: valuesOf(replacesKeys).flatMap(splitFields),
    global: valuesOf(globalKeys)
      .slice(-1)
      .filter(({ text }) => isTrue(text)),
  };

  refuseConflicts(ctx, found);
  for (const { text, line } of valuesOf(globalKeys).slice(-1)) {
    if (text !== "" && !isTrue(text) && parseBoolean(text) !== false) {
      fault(ctx, line, `Global=${text} is treated as false, as in fleet; use Global=true`);
    }
  }

  for (const { text, line } of found.machineOf) {
    if (!isUnitName(text)) {
      fault(ctx, line, `MachineOf=${text} is not a unit name: the unit can never be placed`);
    }
  }

  for (const { text, line } of [...found.conflicts, ...found.replaces]) {
    if (isMalformedGlob(text)) fault(ctx, line, `${text} is not a valid glob pattern and matches no unit`);
  }

  for (const { text, line } of valuesOf(machineIdKeys).slice(1)) {
    if (text === found.machineId[0]?.text) continue;
    fault(ctx, line, `machine ${text} is ignored: as in fleet, only the first MachineID= is used`);
  }

  return {
    machineId: found.machineId[0]?.text,
    machineOf: textsOf(found.machineOf),
    metadata: valuesOf(metadataKeys).flatMap((value) => parseMetadata(ctx, value)),
    conflicts: textsOf(found.conflicts),
    replaces: textsOf(found.replaces),
    isGlobal: found.global.length > 0,
  };
}

/** As in fleet, an unknown option is ignored, unless it is a misspelling. misplaced.ts reports those of [X-Flotilla]. */
function reportUnknown(ctx: OptionContext, key: string, line: number): void {
  if (ctx.options.has(key)) return;

  const message = `unrecognized requirement in [X-Fleet] section: "${key}"`;
  const names = [...fleetKeys, ...ctx.options.keys()];
  const meant = names.find((name) => name.toLowerCase() === key.toLowerCase()) ?? mostSimilar(key, names);
  if (meant === undefined) warn(ctx, line, message);
  else fault(ctx, line, `${message}; did you mean ${meant}=?`);
}

/** What fleet takes for true. systemd also accepts `y`. */
const isTrue = (text: string): boolean => /^(true|yes|1|on|t)$/i.test(text);

interface Found {
  readonly machineId: readonly Item[];
  readonly machineOf: readonly Item[];
  readonly conflicts: readonly Item[];
  readonly replaces: readonly Item[];
  readonly global: readonly Item[];
}

/** fleet's ValidateOptions(), with its messages, in its order. */
function refuseConflicts(ctx: ParseContext, found: Found): void {
  const refuse = (message: string, line: number) => {
    throw new FlotillaError("fleet-options-conflict", message, {
      at: placeOf(ctx, line),
      hint: "remove one of the options from [X-Fleet]",
    });
  };

  for (const peer of found.machineOf) {
    for (const [word, globs] of [
      ["conflict", found.conflicts],
      ["replace", found.replaces],
    ] as const) {
      const glob = globs.find(({ text }) => matchGlob(text, peer.text));
      if (glob) {
        refuse(`unresolvable requirements: peer "${peer.text}" matches ${word} "${glob.text}"`, glob.line);
      }
    }
  }

  const { machineId, machineOf, conflicts, replaces, global } = found;
  for (const [one, nameOfOne, other, nameOfOther] of [
    [machineId, "MachineID", machineOf, "Peers"],
    [machineId, "MachineID", conflicts, "Conflicts"],
    [machineId, "MachineID", global, "Global"],
    [machineId, "MachineID", replaces, "Replaces"],
    [global, "Global", machineOf, "Peers"],
    [global, "Global", replaces, "Replaces"],
    [conflicts, "Conflicts", replaces, "Replaces"],
  ] as const) {
    const [first] = one;
    const [second] = other;
    if (first && second) {
      refuse(`${nameOfOne} cannot be used with ${nameOfOther}`, Math.max(first.line, second.line));
    }
  }
}

/** A line that begins and ends with `"` has several quoted values. Spaces separate them only outside the quotes. */
function expand(ctx: ParseContext, { value, line }: Assignment): Item[] {
  const isQuoted = value.startsWith('"') && value.endsWith('"');
  const texts = isQuoted ? splitOutsideQuotes(value) : [value];
  return texts.map((text) => ({ text: expandFleetSpecifiers(text, ctx.name), line }));
}

function splitOutsideQuotes(text: string): string[] {
  const values = [""];
  let isInside = false;
  for (const character of text) {
    if (character === '"') isInside = !isInside;
    else if (character === " " && !isInside) values.push("");
    else values[values.length - 1] += character;
  }

  return values;
}

/** Conflicts= and Replaces= take several globs in one value (fleet issue 1245). */
function splitFields({ text, line }: Item): Item[] {
  return text
    .split(/\s+/)
    .filter((field) => field !== "")
    .map((field) => ({ text: field, line }));
}

function parseMetadata(ctx: ParseContext, { text, line }: Item): { key: string; value: string }[] {
  const [key, value, ...rest] = text.split("=");
  if (key && value && rest.length === 0) {
    if (key !== key.trim() || value !== value.trim()) {
      fault(
        ctx,
        line,
        `MachineMetadata=${text}: the spaces are part of the key or value; use ${key.trim()}=${value.trim()}`,
      );
    }

    return [{ key, value }];
  }

  if (text !== "") fault(ctx, line, `MachineMetadata=${text} is ignored, as in fleet: expected key=value`);
  return [];
}

function textsOf(values: readonly Item[]): string[] {
  return [...new Set(values.map(({ text }) => text))];
}

/** All names under which the options of a table may be written. */
export function namesOf(table: readonly DocumentedOption[]): string[] {
  return table.flatMap(({ name, formerly = [] }) => [name, ...formerly]);
}
