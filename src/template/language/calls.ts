// How filters, tests and methods receive their arguments.

import { refuse } from "./values.ts";

/** The named arguments of a call, which follow the others. */
export class Keywords extends Map<string, unknown> {}

/** The operations whose meaning depends on the kind of the template's file. */
export interface Dialect {
  text(value: unknown): string;
  isTrue(value: unknown): boolean;
  member(target: unknown, key: unknown, label: string): unknown;
  compare(operator: string, left: unknown, right: unknown): boolean;
  filter(name: string, args: unknown[]): unknown;
  test(name: string, args: unknown[]): boolean;
}

type Implementation<Input> = (input: Input, ...args: unknown[]) => unknown;

/**
 * A function of its input alone, or one with the names of its further parameters. A parameter without a default is required.
 * With `*`, the function receives all arguments as they are.
 */
export type Builtin<Input = unknown> = Implementation<Input> | readonly [string, Implementation<Input>];
export type Builtins<Input = unknown> = Readonly<Record<string, Builtin<Input>>>;

export const own = <Value>(table: Readonly<Record<string, Value>>, name: string): Value | undefined =>
  Object.hasOwn(table, name) ? table[name] : undefined;

export function splitArguments(args: readonly unknown[]): [unknown[], Keywords] {
  const last = args.at(-1);
  return last instanceof Keywords ? [args.slice(0, -1), last] : [[...args], new Keywords()];
}

export function invoke<Input>(
  name: string,
  builtin: Builtin<Input>,
  input: Input,
  args: readonly unknown[],
): unknown {
  const [signature, implementation] = typeof builtin === "function" ? ["", builtin] : builtin;
  if (signature === "*") return implementation(input, ...args);

  const names: string[] = signature.match(/\w+/g) ?? [];
  const [positional, keywords] = splitArguments(args);
  const values = names.map((one, index) =>
    index < positional.length ? positional[index] : keywords.get(one),
  );

  if (
    positional.length > names.length ||
    [...keywords.keys()].some((one) => names.indexOf(one) < positional.length) ||
    values.slice(0, implementation.length - 1).includes(undefined)
  ) {
    refuse(`wrong arguments for ${name}`, `write ${name}(${names.join(", ")})`);
  }

  return implementation(input, ...values);
}
