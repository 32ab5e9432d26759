// A project that ran under Docker Compose has its data in Docker's volumes on one machine. `flotillactl data import
// --from` copies them into the project's dataset, so that its first `apply` starts with them. This file runs the steps
// over SSH; ../decisions/compose/import.ts decides what is copied.

import { posix } from "node:path";
import { createInterface } from "node:readline";
import type { MachineView } from "../../../api/contract/machine.ts";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { loginHint, machineSshArguments, sshStatus } from "../../../cli/connection/machine-ssh.ts";
import { forLogin } from "../../../cli/connection/routes.ts";
import { startSsh } from "../../../cli/connection/system-ssh.ts";
import { tellOnInterrupt, usageError } from "../../../cli/exit.ts";
import { callMachine, findMachine } from "../../../cli/machines/names.ts";
import { logProgress, print, requireConsent, showProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { loginCommand, skipLoginOutput } from "../../../core/machine/ssh/shell.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import type { Conversion } from "../decisions/compose/convert.ts";
import { readDeployedStorage } from "../decisions/compose/deployed-storage.ts";
import {
  type Copy,
  containersOf,
  type DockerContainer,
  type DockerVolume,
  importError,
  labelOf,
  type Origin,
  planImport,
} from "../decisions/compose/import.ts";
import { dataDirectoryOf } from "../options/compose.ts";
import type { StorageSurvey } from "../routes/storage.ts";
import { composeFilesIn, convertIn, refuseFindings } from "./compose-files.ts";
import { surveyStorage } from "./compose-storage.ts";
import type { EnvFileOption } from "./env-file-option.ts";
import { type Choices, listLocalFiles, settleDifferences } from "./import-differences.ts";

interface Options extends GlobalOptions, Choices, EnvFileOption {
  readonly from: string;
}

/** Runs a function of import.sh, and returns the lines of its output. */
type Run = (words: readonly string[], input?: string, onLine?: (line: string) => void) => Promise<string[]>;

/** Runs `data import DIRECTORY --from MACHINE`. */
export async function importProject(session: Session, directory: string, options: Options): Promise<void> {
  const { client, signal } = session;
  const [, given = options.from, path] = /^(.+?):(\/.*)$/.exec(options.from) ?? [];
  const machine = findMachine(forLogin(options, (await client.machines()).machines), given);
  const run = runnerOn(machine, options, signal);

  logProgress();
  showProgress(`looking for the data on ${callMachine(machine)}`);

  const {
    conversion,
    dataset,
    copies: wanted,
  } = await plan(
    session,
    directory,
    run,
    {
      machine: machine.id,
      directory: path && posix.resolve(path),
    },
    options,
  );

  const { name } = conversion;
  const sizes = (await run(["measure", ...wanted.map(({ from }) => from)])).map(Number);
  showProgress(undefined);

  const copies = wanted.flatMap((copy, index) => {
    const bytes = sizes[index] ?? Number.NaN;
    if (!Number.isNaN(bytes)) return { ...copy, bytes };

    tell(`Warning: ${copy.from} does not exist, so ${copy.to} starts empty`);
    return [];
  });
  if (copies.length === 0) {
    throw importError(
      `${callMachine(machine)} has nothing to add to the dataset of ${name}`,
      dataset?.isUsed
        ? `to replace the dataset, first run flotillactl destroy ${name} and flotillactl data delete ${name}`
        : "check the machine and the project's name, and declare absolute paths replicated in x-flotilla.paths",
    );
  }

  for (const { from, to, bytes } of copies) print(`${from} -> ${to} (${formatSize(bytes)})`);
  const files = listLocalFiles(directory, conversion, copies);
  const paths = files.map(({ from }) => `${from}\n`).join("");
  const remote = paths ? await run(["checksums", ...copies.map(({ from }) => from)], paths) : [];
  const versions = await settleDifferences(directory, files, remote, options, signal);
  const total = copies.reduce((sum, { bytes }) => sum + bytes, 0);

  await requireConsent(`Copy ${formatSize(total)} into the dataset of ${name}`, options.yes, signal);
  const target = dataset?.isUsed ? [dataset.directory, "parts"] : [dataDirectoryOf(name), "whole"];

  const copy = async (): Promise<void> => {
    await run(
      ["copy", ...target, String(total), ...copies.flatMap(({ from, to }) => [from, to])],
      versions,
      (line) => {
        const [, kind, value] = /^(\w+) (.*)$/.exec(line) ?? [];
        if (kind === "aside") {
          print(`Kept the earlier copy as ${value}`);
        } else {
          showProgress(
            `copied ${formatSize(Math.max(0, Math.min(total, Number(value))))} of ${formatSize(total)}`,
          );
        }
      },
    );

    if (!dataset?.isUsed) {
      await client.call("POST /v1/datasets/:name/import", {
        path: { name: `${name}.service` },
        body: { machine: machine.id },
      });
    }
  };

  await tellOnInterrupt("the originals are unchanged; run the import again", copy());
  showProgress(undefined);
  print(`Imported ${name} on ${callMachine(machine)}; start it there with flotillactl apply ${directory}`);
}

async function plan(
  { client }: Session,
  directory: string,
  run: Run,
  place: Pick<Origin, "machine" | "directory">,
  { envFile }: EnvFileOption,
): Promise<{ readonly conversion: Conversion; readonly copies: Copy[] } & Pick<StorageSurvey, "dataset">> {
  const [file] = composeFilesIn(directory, envFile);
  if (file === undefined) {
    throw usageError(
      `${directory} has no Compose file`,
      "with --from, name the project's directory, as for apply",
    );
  }

  const units = (await client.units({ text: true })).units.filter(({ isDestroyed }) => !isDestroyed);
  const deployed = new Map(units.map(({ name, text = "" }) => [name, text]));

  // An import ships nothing, and the directory may still contain data that only root can read.
  const basis = { deployed, envFile, machines: (await client.machines()).machines, privateFiles: () => [] };
  const { name, findings } = convertIn(directory, file, undefined, basis);
  refuseFindings(findings, "error");

  const lines = await run(["describe_docker", deployed.has(`${name}.service`) ? "" : name]);
  const described = lines.map((line): { container?: DockerContainer; volume?: DockerVolume } =>
    JSON.parse(line),
  );

  const origin = {
    ...place,
    containers: described.flatMap(({ container }) => container ?? []),
    volumes: described.flatMap(({ volume }) => volume ?? []),
  };

  // A volume that the file does not mention is a VOLUME of the image. Docker names it with 64 hexadecimal digits.
  const imageVolumes = new Map(
    containersOf(name, origin).map((one) => [
      `${name}-${labelOf(one, "service")}`,
      one.Mounts.filter(({ Name = "" }) => /^[\da-f]{64}$/.test(Name)).map(({ Destination }) =>
        posix.resolve("/", Destination),
      ),
    ]),
  );

  const { questions, dataMounts } = convertIn(directory, file, undefined, { ...basis, imageVolumes });
  const survey = await surveyStorage(client, name, [
    ...new Set([...questions, ...dataMounts.map(({ path }) => path)]),
  ]);

  const { dataset, homes, unanswered } = survey;
  const silent = unanswered.find(({ machine }) => machine.id === place.machine);
  if (silent) throw importError(`the leader cannot inspect the machine: ${silent.problem}`, "try again");

  const home = dataset?.isUsed ? dataset.machine.id : homes[`${name}.service`];
  if (home !== undefined && home !== place.machine) {
    throw importError(
      `${name} is on another machine`,
      `first move it with flotillactl move, or discard it with destroy and data delete`,
    );
  }

  const conversion = convertIn(directory, file, undefined, { ...basis, imageVolumes, survey });
  refuseFindings(conversion.findings, "error");

  const { copies, warnings } = planImport(conversion, origin, survey, readDeployedStorage(deployed));
  for (const warning of warnings) tell(`Warning: ${warning}`);

  for (const path of conversion.undeclaredPaths) {
    tell(`Warning: ${path} stays in place; to import it, declare it replicated in x-flotilla.paths`);
  }

  return { conversion, dataset, copies };
}

const asRoot = '[ "$(id -u)" = 0 ] || set -- sudo -n "$@"; exec "$@"';

const runnerOn =
  (machine: MachineView, options: GlobalOptions, signal: AbortSignal): Run =>
  async (words, input, onLine) => {
    const script = withDurableWrites(shellScript("features/containers/scripts/import.sh"));
    const command = loginCommand(["sh", "-c", asRoot, "sh", "bash", "-c", script, "import", ...words]);

    const settings = [
      "-T",
      "-o",
      "ControlPath=none",
      "-o",
      "ServerAliveInterval=15",
      "-o",
      "ServerAliveCountMax=3",
    ];

    const child = startSsh(
      [...settings, ...machineSshArguments(options, machine), command],
      ["pipe", "pipe", "pipe"],
      signal,
    );

    const { stdin, stdout, stderr } = child;
    if (!stdin || !stdout || !stderr) throw new Error("ssh was started without pipes");

    // If ssh ends before it has read everything, its status tells why.
    stdin.on("error", () => {}).end(input);
    const login = skipLoginOutput(stdout, stderr);
    const [lines, errors]: [string[], string[]] = [[], []];
    createInterface(stdout).on("line", onLine ?? ((line) => lines.push(line)));
    createInterface(stderr).on("line", (line) => errors.push(line));

    const status = await sshStatus(child, signal);
    if (!login.hasStarted()) {
      throw new FlotillaError("ssh-unreachable", `SSH to ${callMachine(machine)} failed: ${login.text()}`, {
        hint: loginHint(options, machine, status),
      });
    }

    if (status === 0) return lines;

    throw new FlotillaError("compose-import", errors.slice(-3).join("; ") || `exit status ${status}`, {
      at: callMachine(machine),
      hint: "the originals are unchanged; correct this, and run the import again",
    });
  };
