import { setFlagsFromString } from "node:v8";
import { enableFeatures, loadRoles } from "../core/feature.ts";
import { features, order } from "../features/list.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { createProgram } from "./command-line.ts";
import { exitStatusOf } from "./exit.ts";

enableFeatures(features, order);
await loadRoles("options", "state", "decisions", "scripts", "requests", "controller", "routes");

// V8 otherwise lets garbage grow to several times the live heap. On the command line, a Node without this flag would not start.
setFlagsFromString("--optimize-for-size");

createProgram()
  .parseAsync()
  .catch((error: unknown) => {
    process.stderr.write(`Error: ${describeError(error)}\n`);
    if (error instanceof FlotillaError && error.hint) process.stderr.write(`Hint: ${error.hint}\n`);
    process.exitCode = exitStatusOf(error);
  });
