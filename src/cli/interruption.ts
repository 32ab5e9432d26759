import { FlotillaError } from "../error.ts";

/** After Ctrl-C, says what the cluster was already asked for, because it goes on with that. */
export async function tellOnInterrupt<T>(asked: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof FlotillaError) || error.code !== "interrupted") throw error;
    // A rollout has its own message.
    if (error.message.startsWith("interrupted: the rollout")) throw error;
    throw new FlotillaError("interrupted", `interrupted: ${asked}`, {
      hint: "run flotillactl list-unit-files to check the state of the units",
    });
  }
}
