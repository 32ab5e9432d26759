// Python's operators.

import { expectSize, sizeOf } from "../sandbox.ts";
import {
  contains,
  float,
  integer,
  integerOf,
  isEqual,
  isFloat,
  isNumber,
  isTuple,
  itemsOf,
  kindOf,
  order,
  refuse,
  tuple,
} from "./values.ts";

export const isSequence = (value: unknown): value is string | unknown[] =>
  typeof value === "string" || Array.isArray(value);

/** A sequence of the same kind as the model. */
function sequenceLike(model: unknown, items: unknown[]): unknown {
  if (typeof model === "string") return items.join("");
  return isTuple(model) ? tuple(items) : items;
}

/** The result has the sign of the divisor. */
function remainder(left: number, right: number): number {
  const rest = left % right;
  if (rest === 0) return 0 * right;
  return rest < 0 === right < 0 ? rest : rest + right;
}

function compute(operator: string, left: number, right: number): number {
  if (operator === "+") return left + right;
  if (operator === "-") return left - right;
  if (operator === "*") return left * right;

  // JavaScript's negative powers of integers are less exact.
  if (operator === "**") {
    return right < 0 && Number.isSafeInteger(left ** -right) ? 1 / left ** -right : left ** right;
  }

  if (right === 0) refuse("division by zero", "test the divisor first");
  if (operator === "/") return left / right;
  if (operator === "%") return remainder(left, right);

  return Math.round((left - remainder(left, right)) / right) || 0 * (left / right);
}

export function calculate(operator: string, left: unknown, right: unknown): unknown {
  if (isNumber(left) && isNumber(right)) {
    const result = compute(operator, Number(left), Number(right));
    const isFraction = operator === "/" || (operator === "**" && Number(right) < 0);
    return isFraction || isFloat(left) || isFloat(right) ? float(result) : integer(result);
  }

  if (operator === "+" && typeof left === "string" && typeof right === "string") return left + right;
  if (operator === "+" && Array.isArray(left) && kindOf(left) === kindOf(right)) {
    return sequenceLike(left, [...left, ...itemsOf(right)]);
  }

  if (operator === "*" && isNumber(left) && isSequence(right)) return calculate("*", right, left);

  if (operator === "*" && isSequence(left)) {
    const count = Math.max(0, integerOf(right));
    expectSize((sizeOf(left) || 1) * count);

    return sequenceLike(
      left,
      Array(count)
        .fill([...left])
        .flat(),
    );
  }

  return refuse(
    `cannot apply ${operator} to ${kindOf(left)} and ${kindOf(right)}`,
    "convert text with | int, join text with ~, or add an item with + [ITEM]",
  );
}

export function compare(operator: string, left: unknown, right: unknown): boolean {
  if (operator === "in") return contains(right, left);
  if (operator.startsWith("==")) return isEqual(left, right);
  if (operator.startsWith("!=")) return !isEqual(left, right);

  const difference = order(left, right);
  return difference === 0 ? operator.endsWith("=") : difference < 0 === operator.startsWith("<");
}

/** `target[start:stop:step]` */
export function slice(
  target: unknown,
  [start = null, stop = null, stride = null]: readonly unknown[],
): unknown {
  if (!isSequence(target)) refuse(`cannot slice ${kindOf(target)}`, "convert it with | string or | list");
  const step = integerOf(stride ?? 1) || refuse("the step of a slice is zero", "specify another step");
  const items = step > 0 ? [...target] : [...target].reverse();

  const [from, to] = [start, stop].map((index) => {
    if (index === null) return undefined;
    return step > 0 ? integerOf(index) : -1 - integerOf(index);
  });

  return sequenceLike(
    target,
    items.slice(from, to).filter((_, index) => index % step === 0),
  );
}
