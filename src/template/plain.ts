// A template without front matter declares nothing. `--set` gives text, which is converted to the type that the template's use
// of it implies. Unconverted, `no` would be true in a condition, a loop would visit letters, and 80 + 1 would be 801.

import { parseBoolean } from "../core/unit/values.ts";
import { FlotillaError } from "../util/error.ts";
import { isJinjaFile } from "./file-name.ts";
import { parseSyntax } from "./language/parser.ts";
import { withTimeLimit } from "./sandbox.ts";
import { isDecimal, readUntyped, type Settings, type Template } from "./template.ts";
import { findVariables, isVariable, type Origin, type Use, type UseKind, type Variable } from "./uses.ts";

export function variablesOf({ text, source }: Template): ReadonlyMap<string, Variable> {
  const { root } = parseSyntax(text, source);
  return withTimeLimit(() => findVariables(root));
}

export const namesUsedAs = (template: Template, kind: UseKind): string[] =>
  [...variablesOf(template)].flatMap(([name, variable]) => (usesAs(variable, kind).length > 0 ? name : []));

const usesAs = ({ uses }: Variable, ...kinds: readonly UseKind[]): Use[] =>
  uses.filter(({ kind }) => kinds.includes(kind));

interface Options {
  /** The settings that come from values files. Their text was quoted. */
  readonly typed: readonly string[];
  readonly warn: (message: string) => void;
}

interface Context extends Pick<Options, "typed"> {
  readonly name: string;
  readonly source: string;
  /** The unconverted value of each variable. */
  readonly given: ReadonlyMap<Variable | undefined, unknown>;
}

/** @throws FlotillaError `template-parameter-unknown`, `template-parameter-invalid` */
export function inferValues(template: Template, settings: Settings, options: Options): Settings {
  const { text, source } = template;
  const variables = variablesOf(template);
  const unused = Object.keys(settings).filter((name) => !variables.has(name));

  // A name is unknown only if it occurs as no word in any tag.
  const words = parseSyntax(text, source).tokens.filter(({ type }) => type === "symbol" || type === "string");
  const unknown = unused.filter((name) => !words.some(({ value }) => value.split(/\W+/).includes(name)));
  if (unknown.length > 0) {
    throw new FlotillaError("template-parameter-unknown", `unknown parameter: ${unknown.join(", ")}`, {
      at: source,
      hint: "the template uses no variable of that name",
    });
  }

  for (const name of unused) {
    options.warn(`${name} has no effect: the template reads no parameter of that name`);
  }

  const given = new Map<Variable | undefined, unknown>();
  for (const [name, variable] of variables) {
    given.set(variable, settings[name]).set(variable.item, [settings[name]].flat()[0]);
  }

  const values = Object.entries(settings).map(([name, input]) => {
    const isAsInAnsible = isJinjaFile(source) && options.typed.includes(name);
    const value = readUntyped(name, input, source, isAsInAnsible);
    const isFinal = value === null || isAsInAnsible;
    return [name, isFinal ? value : convert(value, variables.get(name), { ...options, name, source, given })];
  });

  return Object.fromEntries(values);
}

const invalid = ({ name, source }: Context, { line }: Use, problem: string, hint: string): FlotillaError =>
  new FlotillaError("template-parameter-invalid", `${name}${problem}`, { at: `${source}:${line}`, hint });

/** Refuses text whose type the template leaves open. In a .j2 file it stays text, as it does in Ansible. */
function refuseAmbiguous(context: Context, use: Use, problem: string, hint: string): void {
  if (!isJinjaFile(context.source)) throw invalid(context, use, problem, hint);
}

const conflict = (context: Context, type: string, use: Use, other: Use, remedy: string): FlotillaError =>
  invalid(
    context,
    use,
    ` is used as ${type} on line ${use.line}, and as text on line ${other.line}`,
    `${remedy}, or declare the type of ${context.name} in the front matter`,
  );

function convert(value: unknown, variable: Variable | undefined, context: Context): unknown {
  if (variable === undefined) return value;

  const [table] = usesAs(variable, "table");
  const [list] = usesAs(variable, "list");
  const isExamined = usesAs(variable, "typeTest").length > 0;
  const isEmpty = !value && usesAs(variable, "flag", "test", "optional").length > 0;
  if (table && !isExamined && !isEmpty && [value].flat().some((item) => typeof item !== "object")) {
    throw invalid(context, table, " is used as a table", `define [${context.name}] in a file for --values`);
  }

  if (Array.isArray(value)) return value.map((item) => convert(item, variable.item, context));

  if (typeof value === "object") return value;

  const text = usesAs(variable, "text").find(({ operator }) => operator === "");
  if (list && !(isExamined && (text || list.guards.includes(variable)))) {
    if (text) {
      throw conflict(context, "a list", list, text, `write ${context.name} | join(" ") where text is meant`);
    }

    // `--set name=` is the only way to give an empty list.
    if (isEmpty) return usesAs(variable, "text").length > 0 ? "" : [];

    return [convert(value, variable.item, context)];
  }

  if (typeof value !== "string") return value;
  if (context.typed.includes(context.name)) return asQuoted(value, variable, context);

  // With a single --set, the first peer would be a letter.
  const index = usesAs(variable, "sequence").find(({ operator }) => operator === "item");
  if (index && value !== "" && usesAs(variable, "print", "text").length === 0) {
    refuseAmbiguous(
      context,
      index,
      " could be text or a list of one item",
      "add the filter default([]) for a list, or string for text",
    );
  }

  return asNumber(value, variable, context) ?? asCondition(value, variable, context) ?? value;
}

/** Quoted text stays text, unless it is a flag by the rules of --set, or is added to a number. */
function asQuoted(value: string, variable: Variable, context: Context): unknown {
  const { given } = context;
  const refuse = (use: Use, type: string): void =>
    refuseAmbiguous(
      context,
      use,
      ` is quoted, and would count as ${type}`,
      "remove the quotes, or add the filter bool, int or string",
    );

  const [test] = usesAs(variable, "flag", "test");
  const truth = value === "" ? undefined : parseBoolean(value);
  if (test && truth !== undefined) {
    if (usesAs(variable, "typeTest", "arithmetic").length === 0) {
      const flag = asCondition(value, variable, context);
      if (flag !== undefined) return flag;
    } else if (test.others.includes("boolean")) {
      refuse(test, "text");
    } else if (!truth && value !== "0") {
      refuse(test, "true");
    }
  }

  const uses = isDecimal(value) ? usesAs(variable, "number", "arithmetic") : [];

  const isNumber = (one: Origin): boolean =>
    isVariable(one) ? typeof given.get(one) === "number" : one === "number";

  const sum = uses.find((use) =>
    use.kind === "arithmetic" ? needsNumber(use) : use.operator === "+" && use.others.some(isNumber),
  );

  if (sum && isCanonical(value) && usesAsText(variable).length === 0) return Number(value);

  const relation = uses.find(
    (use) => needsNumber(use) || (/[<>]/.test(use.operator) && !use.others.some(isNumber)),
  );
  if (relation && !isStrict(relation.operator)) refuse(relation, "text");

  return value;
}

const isEquality = (operator: string): boolean => /^([=!]=|in$)/.test(operator);
const isStrict = (operator: string): boolean => /^([=!]==|in|eq|ne|equalto|sameas)$/.test(operator);
const isCanonical = (text: string): boolean => String(Number(text)) === text;

const usesAsText = (variable: Variable): Use[] =>
  usesAs(variable, "text", "sequence").filter(({ operator }) => !/^[=!]=$/.test(operator));

/** The test that asks whether there is a value to print, as in `{% if nice %}Nice={{ nice }}{% endif %}` or `{{ nice or 5 }}`. */
function presenceTest(variable: Variable): Use | undefined {
  const [test] = usesAs(variable, "flag", "test");
  const outputs = usesAs(variable, "print", "arithmetic");
  if (test && outputs.some(({ kind, guards }) => guards.includes(variable) || kind === "print")) {
    return test;
  }

  return test && outputs.length === 0 ? undefined : usesAs(variable, "selected", "alternative")[0];
}

/** Whether the operation gives another result for the text of a number. */
const needsNumber = ({ operator }: Use): boolean =>
  isStrict(operator) || /^(\+|sum|toFixed|toPrecision)$/.test(operator);

function asNumber(value: string, variable: Variable, context: Context): number | string | undefined {
  const isNumber = (origin: Origin): boolean =>
    isVariable(origin) ? isDecimal(String(context.given.get(origin) ?? 0)) : origin === "number";

  const arithmetic = usesAs(variable, "arithmetic");
  const related = usesAs(variable, "number").filter(({ others }) => others.every(isNumber));
  const [use] = [...arithmetic, ...related];
  if (!use) return undefined;

  // A strict comparison converts nothing, so if one side remains text, the other must too.
  const remainsText = (one: Variable): boolean =>
    typeof context.given.get(one) === "string" && usesAsText(one).length > 0;

  const text =
    usesAsText(variable)[0] ??
    related.find(({ operator, others }) => isStrict(operator) && others.filter(isVariable).some(remainsText));

  if (!isDecimal(value)) {
    const certain = arithmetic.find(({ guards }) => guards.length === 0);
    if (certain && Number.isNaN(Number(value))) {
      throw invalid(context, certain, `=${JSON.stringify(value)} is not a number`, "specify a number");
    }

    const sum = related.find(({ operator, others }) => /^[+<>]/.test(operator) && others.includes("number"));
    if (sum && usesAs(variable, "flag", "test", "text").length === 0) {
      refuseAmbiguous(context, sum, " is not a number", "specify a number, or write ~ to join text");
    }

    return undefined;
  }

  // As a number, 0 would count as absent.
  const presence = Number(value) === 0 ? presenceTest(variable) : undefined;

  // A .j2 file does not compute with text.
  if (presence && !isJinjaFile(context.source) && ![...arithmetic, ...related].some(needsNumber)) {
    refuseAsTrue(value, variable, context);
    return value;
  }

  // As numbers, 0755 and 1.10 would be printed differently, and would equal 755 and 1.1.
  const spelt = variable.uses.find(({ kind, operator }) => kind === "print" || isEquality(operator));
  const other = text ?? (isCanonical(value) ? undefined : spelt);

  const isBesideSpelling = related.some(
    ({ operator, others }) =>
      isEquality(operator) &&
      others.filter(isVariable).some((one) => !isCanonical(String(context.given.get(one) ?? 0))),
  );

  if (!other) return isBesideSpelling ? undefined : Number(value);

  // All other operators convert text themselves.
  const sum = related.find(({ operator, others }) => operator === "+" && others.length > 0);
  if (sum?.others.every(isVariable)) {
    refuseAmbiguous(
      context,
      sum,
      " would be joined as text",
      `write (${context.name} | float) to add, or ~ to join`,
    );
  } else if (sum) {
    throw conflict(context, "a number", sum, other, `write (${context.name} | float) to add, or ~ to join`);
  }

  return undefined;
}

/** Refuses a "no" that stays text, and so would pass a test: `{% if insecure %}--no-auth{% endif %}`. */
function refuseAsTrue(value: string, variable: Variable, context: Context): void {
  const [test] = usesAs(variable, "flag", "test");
  const outputs = usesAs(variable, "print", "text", "sequence", "number", "arithmetic");

  // A template that compares the text knows its values.
  if (!test || outputs.some(({ operator, others }) => isEquality(operator) && others.includes("string")))
    return;

  // `{{ restart if restart else "always" }}` only chooses between two values.
  if (usesAs(variable, "selected").length >= usesAs(variable, "flag", "test").length) return;

  // In `{% if nice %}Nice={{ nice }}{% endif %}`, 0 is a value.
  const isGuarded = outputs.every(({ kind, guards }) => kind === "number" || guards.includes(variable));
  if (value === "0" && isGuarded) return;

  refuseAmbiguous(
    context,
    test,
    `=${value} would count as true, because the template also uses it as text`,
    `test ${context.name} | bool for yes or no, or ${context.name} != "" for the presence of a value`,
  );
}

function asCondition(value: string, variable: Variable, context: Context): boolean | number | undefined {
  const { name } = context;
  const [test] = usesAs(variable, "flag", "test");
  if (!test || value === "") return undefined;

  const truth = parseBoolean(value);
  const texts = usesAs(variable, "print", "text", "sequence", "number");
  if (texts.length === 0) {
    if (truth !== undefined) return truth;
    if (variable.uses.every(({ kind }) => kind === "flag")) {
      throw invalid(context, test, `=${JSON.stringify(value)} is not of type boolean`, "specify yes or no");
    }

    refuseAmbiguous(
      context,
      test,
      " is neither yes nor no",
      `specify yes or no, or test ${name} != "" for the presence of a value`,
    );
  }

  const isOnlyPrinted = texts.every(({ kind }) => kind === "print");
  const isCompared = test.others.includes("boolean");
  if (truth === undefined || (truth && !isCompared)) return undefined;

  // `{% if restart %}Restart={{ restart }}{% endif %}` asks whether there is a value, and so does a test beside `== "no"`.
  const other = texts.find(
    ({ guards, others }) => isCompared || (!guards.includes(variable) && !others.length),
  );

  if (!other || usesAs(variable, "selected").length > 0) {
    if (!truth) refuseAsTrue(value, variable, context);
    return undefined;
  }

  // These spellings are printed unchanged. In a mere test, 0 may well be a value, such as the number of a database.
  const spellings = isCompared ? /^(true|false|0|1)$/ : /^false$/;
  if (isOnlyPrinted && spellings.test(value)) return JSON.parse(value);

  if (isCompared) {
    refuseAmbiguous(
      context,
      test,
      ` is compared with a boolean, but line ${other.line} uses it as text`,
      `write ${name} | bool`,
    );
  } else {
    refuseAsTrue(value, variable, context);
  }

  return undefined;
}
