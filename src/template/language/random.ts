// Roles spread nightly jobs over their hosts with `60 | random(seed=inventory_hostname)`. A timer keeps its minute only if
// we draw exactly as Python's random module does.

import { createHash } from "node:crypto";
import { MersenneTwister19937 } from "random-js";
import { isTable } from "../template.ts";
import { integerOf, isNumber, isTrue, itemsOf, refuse } from "./values.ts";

/** Python seeds its generator with the 32-bit words of an integer. It makes one of a text and that text's SHA-512. */
function wordsOf(seed: unknown): number[] {
  let rest =
    typeof seed === "string"
      ? BigInt(`0x${Buffer.from(seed).toString("hex")}${createHash("sha512").update(seed).digest("hex")}`)
      : BigInt(Math.abs(integerOf(seed)));

  const words: number[] = [];
  do {
    words.push(Number(BigInt.asIntN(32, rest)));
    rest >>= 32n;
  } while (rest > 0n);

  return words;
}

/** Draws numbers with as many bits as `count` has, until one is below it. */
function indexBelow(count: number, seed: unknown): number {
  if (count < 1)
    refuse("random has nothing to choose from", "specify a positive number, or a list with items");

  const engine = MersenneTwister19937.seedWithArray(wordsOf(seed));
  const draw = (bits: number): number =>
    bits <= 32 ? engine.next() >>> (32 - bits) : draw(32) + draw(bits - 32) * 2 ** 32;

  for (;;) {
    const index = draw(count.toString(2).length);
    if (index < count) return index;
  }
}

/** Ansible's filter `random`: a number below `end`, or an item of a list. */
export function random(
  end: unknown,
  start: unknown = null,
  step: unknown = null,
  seed: unknown = null,
): unknown {
  if (seed === null) {
    refuse("random without a seed would change the unit at every rendering", "write random(seed=NAME)");
  }

  if (isNumber(end)) {
    const [first, stride] = [isTrue(start) ? integerOf(start) : 0, isTrue(step) ? integerOf(step) : 1];
    return first + stride * indexBelow(Math.ceil((integerOf(end) - first) / stride), seed);
  }

  if (isTable(end) || isTrue(start) || isTrue(step)) {
    refuse("random needs a list, or a number with start and step", "write LIST | random(seed=NAME)");
  }

  const items = itemsOf(end);
  return items[indexBelow(items.length, seed)];
}
