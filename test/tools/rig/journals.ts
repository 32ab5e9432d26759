import { spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, writeSync } from "node:fs";

/** Appends the end of a machine's journal to the file FLOTILLA_RIG_JOURNALS, so that a failure can be explained after the rig is gone. */
export function saveJournal(machineDirectory: string): void {
  const file = process.env["FLOTILLA_RIG_JOURNALS"];
  const journal = `${machineDirectory}/upper/var/log/journal`;
  const consoleLog = `${machineDirectory}/console.log`;
  if (!file || !existsSync(consoleLog)) return;

  // A machine with its own kernel keeps its journal in memory. Its console shows why that kernel has ended.
  const [program, args] = existsSync(journal)
    ? ["journalctl", ["-D", journal, "-n", "5000", "-o", "short-precise"]]
    : ["tail", ["-n", "200", consoleLog]];

  const output = openSync(file, "a");
  writeSync(output, `== ${machineDirectory}\n`);

  const { error } = spawnSync(program, args, { stdio: ["ignore", output, output], timeout: 3_000 });
  if (error) writeSync(output, `${error.message}\n`);
  closeSync(output);
}
