import { openCluster } from "../rig/cluster.ts";
import type { Rig } from "../rig/rig.ts";
import { headline, say } from "./telling.ts";

const COMMAND_LIMIT_MS = 30_000;
const CLUSTER_COMMANDS = ["cluster status", "ready", "list-machines", "list-units", "events --since=10m"];

const MACHINE_COMMANDS = [
  "systemctl list-jobs",
  "systemctl --failed",
  "journalctl -o short-precise -n 150 -u flotilla*",
  "journalctl -o short-precise -n 150",
];

/** Prints the cluster's status and each machine's journal. A command that fails prints its error instead. */
export async function printDiagnostics(rig: Rig): Promise<void> {
  const cluster = openCluster(rig, COMMAND_LIMIT_MS);

  const ask = async (command: string): Promise<string> => {
    const { stdout, stderr } = await cluster.ctl(command.split(" "));
    return stdout + stderr;
  };

  headline("The cluster after the failure");
  for (const command of CLUSTER_COMMANDS) {
    say(`$ flotillactl ${command}\n${await ask(command).catch(String)}`);
  }

  for (const machine of rig.machines) {
    const run = async (command: string): Promise<string> => await machine.exec(...command.split(" "));
    for (const command of MACHINE_COMMANDS) {
      say(`${machine.name}# ${command}\n${await run(command).catch(String)}`);
    }
  }
}
