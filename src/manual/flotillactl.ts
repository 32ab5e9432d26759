import { wholeProgram } from "../cli/command.ts";
import { exitCodes } from "../cli/exit.ts";
import { describeCommand, describeOptions } from "./command-page.ts";
import { bold, entry, heading, type Page, paragraph, text } from "./roff.ts";

const meanings: Readonly<Record<keyof typeof exitCodes, string>> = {
  ok: "Success.",
  failed: "The command failed. The reason is printed on standard error.",
  usage: "The command line is invalid.",
  notActive: "status: a unit is not active.",
  unreachable: "No member could be reached.",
  noQuorum: "The cluster has no quorum or no leader.",
  timedOut: "The timeout expired. The operation continues in the background.",
  differs: "diff, apply --dry-run: the cluster differs from the directory.",
  interrupted: "The command was interrupted.",
};

export async function flotillactlPage(): Promise<Page> {
  const program = await wholeProgram();
  const codes = Object.entries(exitCodes) as [keyof typeof exitCodes, number][];
  return {
    name: "flotillactl",
    section: 1,
    summary: "run systemd units on a cluster of machines",
    body: [
      heading("synopsis"),
      `${bold("flotillactl")} [options] command [arguments]`,
      heading("description"),
      text(
        "flotillactl deploys systemd units to a Flotilla cluster, reports their state, and manages the cluster. It is compatible with scripts written for fleetctl.",
      ),
      ...paragraph(
        "Commands that take the names of submitted units also accept glob patterns such as 'app@*'. A command can be abbreviated to any unambiguous prefix.",
      ),
      heading("options"),
      ...describeOptions(program),
      heading("commands"),
      ...program.commands.flatMap((command) => describeCommand(command)),
      heading("exit status"),
      ...codes.flatMap(([name, code]) => entry(String(code), meanings[name])),
      heading("environment"),
      ...entry(
        "FLOTILLACTL_<OPTION>, FLEETCTL_<OPTION>",
        "Sets a global option. Write its name in upper case with underscores, for example FLOTILLACTL_CA_FILE. The command line takes precedence over FLOTILLACTL_ variables, which take precedence over FLEETCTL_ variables.",
      ),
      ...entry("NO_COLOR", "Disables colored output."),
      heading("see also"),
      text("flotilla.unit(5), flotillad(8), systemctl(1), systemd.unit(5)"),
    ],
  };
}
