import { type ParseArgsConfig, parseArgs } from "node:util";

/** Parses the arguments of a tool. `--help` prints the usage and exits; an unknown option exits with status 2. */
export function parseCommandLine<Config extends ParseArgsConfig>(usage: string, config: Config) {
  if (process.argv.slice(2).some((word) => word === "--help" || word === "-h")) {
    console.log(usage);
    process.exit(0);
  }

  try {
    return parseArgs(config);
  } catch (error) {
    console.error(`${(error as Error).message}\n${usage}`);
    process.exit(2);
  }
}
