import type { Command } from "commander";

export interface EnvFileOption {
  readonly envFile?: readonly string[] | undefined;
}

export const addEnvFileOption = (command: Command): Command =>
  command.option(
    "--env-file <file>",
    "read the variables of a Compose project from this file instead of .env; may be repeated",
    (path: string, paths: readonly string[] = []) => [...paths, path],
  );
