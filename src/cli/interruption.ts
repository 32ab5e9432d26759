import { FlotillaError } from "../util/error.ts";

/** An interruption whose message is more precise than that of any enclosing `tellOnInterrupt`. */
export class ExplainedInterruption extends FlotillaError {
  constructor(consequence: string, hint: string) {
    super("interrupted", `interrupted: ${consequence}`, { hint });
  }
}

/** After Ctrl-C, says what the cluster was already asked for, because it goes on with that. */
export async function tellOnInterrupt<T>(asked: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "interrupted") throw error;
    if (error instanceof ExplainedInterruption) throw error;
    throw new FlotillaError("interrupted", `interrupted: ${asked}`, {
      hint: "run flotillactl list-unit-files to check the state of the units",
    });
  }
}
