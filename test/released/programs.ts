import { execFileSync } from "node:child_process";
import { latest } from "./release.ts";
import { checkOut } from "./source.ts";

const PRINTER = "test/released/print-programs.ts";

/** The backup programs that the latest release stores in units. */
export function releasedPrograms() {
  const options = { cwd: checkOut(latest, PRINTER), encoding: "utf8", maxBuffer: 2 ** 24 } as const;
  return JSON.parse(execFileSync(process.execPath, [PRINTER], options));
}
