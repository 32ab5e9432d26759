// Where compile.ts puts what the test files of `npm test` share.
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** Below node_modules, where imports of packages still resolve. */
export const compiledPath = (file: string): string => `${root}node_modules/.cache/tests/${file}.mjs`;
export const sharedClient = `${root}node_modules/.cache/tests/client`;

/** Whether this process runs a compiled file. Otherwise the compiled files may be out of date. */
export const isCompiled = process.argv[1]?.endsWith(".ts.mjs") === true;

/** Node's arguments for running a TypeScript file of the repository. */
export const programArguments = (file: string): string[] =>
  isCompiled ? [compiledPath(file)] : ["--import", "tsx", root + file];
