// Where compile.ts puts what the test files of `npm test` share.
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** Git ignores it, and `npm ci` removes it. */
export const compiledDirectory = `${root}node_modules/.cache/tests`;
export const compiledPath = (file: string): string => `${compiledDirectory}/${file}.mjs`;
export const sharedClient = `${compiledDirectory}/client`;

/** Node's arguments for running the compiled copy of a file. */
export const compiledArguments = (file: string, options: readonly string[] = []): string[] => [
  "--experimental-vm-modules",
  `${root}test/runner/load.cjs`,
  ...options,
  compiledPath(file),
];

/** Whether this process runs a compiled file. Otherwise the compiled files may be out of date. */
export const isCompiled = process.argv[1]?.endsWith(".ts.mjs") === true;

/** Node's arguments for running a TypeScript file of the repository. */
export const programArguments = (file: string): string[] =>
  isCompiled ? compiledArguments(file) : [root + file];
