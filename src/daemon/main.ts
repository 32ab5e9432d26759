import { describeError, FlotillaError } from "../util/error.ts";
import { createProgram } from "./command-line.ts";
import { exitStatusOf } from "./exit.ts";

createProgram()
  .parseAsync()
  .catch((error: unknown) => {
    process.stderr.write(`Error: ${describeError(error)}\n`);
    if (error instanceof FlotillaError && error.hint) process.stderr.write(`Hint: ${error.hint}\n`);
    process.exitCode = exitStatusOf(error);
  });
