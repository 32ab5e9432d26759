import { spawnSync } from "node:child_process";
import { closeSync, existsSync, openSync, writeSync } from "node:fs";

/** Appends the end of a machine's journal to the file FLOTILLA_RIG_JOURNALS, so that a failure can be explained after the rig is gone. */
export function saveJournal(machineDirectory: string): void {
  const file = process.env["FLOTILLA_RIG_JOURNALS"];
  const journal = `${machineDirectory}/upper/var/log/journal`;
  if (!file || !existsSync(journal)) return;

  const output = openSync(file, "a");
  writeSync(output, `== ${machineDirectory}\n`);

  const { error } = spawnSync("journalctl", ["-D", journal, "-n", "5000", "-o", "short-precise"], {
    stdio: ["ignore", output, output],
    timeout: 3_000,
  });
  if (error) writeSync(output, `${error.message}\n`);
  closeSync(output);
}
