import { spawnSync } from "node:child_process";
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

/** Readers for the arguments of a tool that plays seeds. A bad argument prints the usage, and exits with status 2. */
export function argumentReaders(usage: string) {
  function refuse(message: string): never {
    console.error(`${message}\n${usage}`);
    process.exit(2);
  }

  function seedsOf(range: string): number[] {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(range) ?? [];
    const length = Number(last) - Number(first) + 1;

    return length > 0
      ? Array.from({ length }, (_, index) => Number(first) + index)
      : refuse(`"${range}" is neither a seed nor a range of seeds`);
  }

  function resolveCommit(name: string): string {
    const { status, stdout } = spawnSync("git", ["rev-parse", "--verify", `${name}^{commit}`], {
      encoding: "utf8",
    });
    return status === 0 ? stdout.trim() : refuse(`the git history lacks commit ${name}`);
  }

  return { refuse, seedsOf, resolveCommit };
}
