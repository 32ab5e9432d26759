import { FlotillaError } from "../../../util/error.ts";
import type { DelayClass } from "../../lease/paths.ts";

/** Ends a connection whose machine has fenced these delay classes, or may be about to. The next connection distrusts their gates. */
export class Lapse extends FlotillaError {
  readonly classes: readonly DelayClass[];

  constructor(message: string, at: string, classes: readonly DelayClass[]) {
    super("lease-lapsed", message, { at });
    this.classes = classes;
  }
}

export const lapsedClasses = (reason: unknown): readonly DelayClass[] =>
  reason instanceof Lapse ? reason.classes : [];
