import { FlotillaError } from "../../../util/error.ts";

/** `whole`: it has everything · `rebuilding`: it is being brought up to date · `away`: it cannot be reached. */
export type CopyState = "whole" | "rebuilding" | "away";

/** One copy of a replicated volume, as its driver reports it. */
export interface Copy {
  /** Where it is: the id, the address or the host name of a machine. */
  readonly name: string;
  readonly state: CopyState;
  /** What the copy still lacks; null: the driver does not say. */
  readonly left: { readonly amount: number; readonly unit: "entries" | "bytes" } | null;
}

/** The result of asking a driver. `silent`: another machine may know. `unable`: the driver could not be asked. */
export type CopiesAnswer =
  | { readonly kind: "told"; readonly copies: readonly Copy[] }
  | { readonly kind: "silent" | "unable" }
  | { readonly kind: "failed"; readonly problem: CopiesProblem };

export interface CopiesProblem {
  /** `volume-missing`, `driver-missing`, `driver-timeout`, `driver-nonsense`, `driver-failed` */
  readonly code: string;
  readonly message: string;
}

/** No volume has more copies. A longer output is something else. */
const COPIES_MAX = 32;
const SHOWN_CHARACTERS_MAX = 80;
const line = /^([A-Za-z0-9][A-Za-z0-9_.:-]{0,127}) (whole|rebuilding|away)(?: (\d{1,15}) (entries|bytes))?$/;

/**
 * What a driver printed for its verb `copies`: a line for each, `HOST whole|rebuilding|away [NUMBER entries|bytes]`.
 * @throws FlotillaError `driver-nonsense`
 */
export function parseCopies(output: string): readonly Copy[] {
  const lines = output.split("\n").filter((text) => text.trim() !== "");
  const nonsense = (what: string) => new FlotillaError("driver-nonsense", what);
  if (lines.length === 0) throw nonsense("no replicas are listed");
  if (lines.length > COPIES_MAX) throw nonsense(`the output has more than ${COPIES_MAX} lines`);
  const copies = lines.map((text): Copy => {
    const [, name, state, amount, unit] = line.exec(text.trim()) ?? [];
    if (name === undefined)
      throw nonsense(`unexpected line ${JSON.stringify(text.slice(0, SHOWN_CHARACTERS_MAX))}`);
    const left = amount === undefined ? null : { amount: Number(amount), unit: unit as "entries" | "bytes" };
    return { name, state: state as CopyState, left };
  });
  const twice = copies.find(({ name }, i) => copies.findIndex((other) => other.name === name) !== i);
  if (twice) throw nonsense(`${twice.name} is listed twice`);
  return copies.toSorted((a, b) => (a.name < b.name ? -1 : 1));
}
