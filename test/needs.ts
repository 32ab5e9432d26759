// A test that needs something from the host is skipped aloud without it. `just ci` counts a skip as a failure.
import { accessSync, constants, existsSync } from "node:fs";
import { type Test, test } from "uvu";

/** Whether a program is on the PATH, or an absolute path exists. */
function isInstalled(program: string): boolean {
  if (program.startsWith("/")) return existsSync(program);

  return (process.env["PATH"] ?? "").split(":").some((directory) => {
    try {
      accessSync(`${directory}/${program}`, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** The reason to skip a test that runs these programs, if there is any. List their packages in host-packages.ts. */
export function missing(...programs: string[]): string | undefined {
  const absent = programs.filter((program) => !isInstalled(program));
  return absent.length === 0 ? undefined : `not installed: ${absent.join(", ")}`;
}

/** Use as `testUnless(missing("patch"))("name", () => {...})`. */
export const testUnless =
  <Context>(reason: string | undefined, suite = test as Test<Context>) =>
  (...[name, body]: Parameters<Test<Context>>): void => {
    if (reason === undefined) return void suite(name, body);
    console.log(`SKIP ${reason}`);
    suite.skip(name, body);
  };

/** Ends the test file as skipped if there is a reason. */
export function skipFileIf(reason: string | undefined): void {
  if (reason === undefined) return;
  console.log(`SKIP ${reason}`);
  process.exit(0);
}
