// What the container feature runs on a machine. The main operation is Podman's generator, which turns Quadlet files
// into services without installing them. The hooks register it, together with the operations and the additions to units
// from scripts/.

import type { BindOperation } from "../../core/machine/link.ts";
import { packFiles, runScript, withFiles } from "../../core/machine/script.ts";
import type { Connection } from "../../core/machine/ssh/ssh.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { FlotillaError } from "../../util/error.ts";
import { shellScript } from "../../util/shell-script.ts";
import { withPodmanFlags, withQuadletKeys } from "./decisions/podman-flags.ts";
import { parseGenerated, type QuadletFile, serviceOf } from "./options.ts";
import { withAddedSteps } from "./scripts/added-steps.ts";
import { bridgeAdmission } from "./scripts/bridges.ts";
import { changedNetworkRemoval } from "./scripts/changed-network.ts";
import { withDatabaseLogs } from "./scripts/database-logs.ts";
import { withoutWaivedChecks } from "./scripts/dependency-checks.ts";
import { imageInstaller } from "./scripts/image.ts";
import { withJobRecord } from "./scripts/job.ts";
import { findNamesakes, namesakeRescue } from "./scripts/namesake.ts";
import { withPinnedMounts } from "./scripts/pinned-mounts.ts";
import { pruneRecovery } from "./scripts/pruned.ts";
import { endReport, examineContainer } from "./scripts/servers.ts";
import { staleNetworkRemoval } from "./scripts/stale-networks.ts";
import { startingPortRefusal } from "./scripts/starting-ports.ts";
import { withSuppliedScript } from "./scripts/supplied-script.ts";

/** Where distributions put podman's generator. */
const generators = [
  "/usr/lib/systemd/system-generators/podman-system-generator",
  "/usr/libexec/podman/quadlet",
  "/usr/lib/podman/quadlet",
];

const NO_GENERATOR = 69;
const LIMIT_MS = 15_000;

/** The generator prints its result and writes nothing. */
const script = shellScript("features/containers/scripts/quadlet.sh", {
  GENERATORS: generators.join(" "),
  NO_GENERATOR,
  GENERATE: withFiles("/run/flotilla-quadlet.XXXXXX", "QUADLET_UNIT_DIRS=$d $g --dryrun"),
}).trimEnd();

/** Before Podman 5.0 the generator ignores drop-ins without a message. These files show whether it reads them. */
const probeName = "flotilla-probe.volume";
const probeLine = "Description=drop-in";

const probe: readonly QuadletFile[] = [
  { name: probeName, text: "[Volume]\n" },
  { name: `${probeName}.d/probe.conf`, text: `[Unit]\n${probeLine}\n` },
];

/** The output of a machine's generator. */
export interface Generation {
  /** The directory of the files, which the text may contain. */
  readonly directory: string;
  readonly output: string;
  readonly messages: readonly string[];
}

/**
 * Lets podman's generator on a machine make services of Quadlet files. Undefined: there is no generator, because podman is
 * missing or older than 4.4. @throws FlotillaError `quadlet-invalid` with the generator's messages, `podman-too-old`
 */
export async function generateQuadlets(
  connection: Connection,
  files: readonly QuadletFile[],
): Promise<Generation | undefined> {
  const version = await readVersion(connection);
  const adapted = withPodmanFlags(files, version);
  const dropIn = files.find(({ name }) => name.includes("/"));

  const { exitCode, stdout, stderr } = await runScript(connection, {
    shell: "sh",
    text: script,
    stdin: packFiles(dropIn ? [...adapted.files, ...probe] : adapted.files),
    limitMs: LIMIT_MS,
  });
  if (exitCode === NO_GENERATOR) return undefined;

  const probed = parseGenerated(stdout).find(({ name }) => name === serviceOf(probeName));
  if (dropIn && probed && !probed.text.includes(probeLine)) {
    throw new FlotillaError(
      "podman-too-old",
      `Podman on the machine would ignore ${dropIn.name}: drop-ins require Podman 5.0 or later`,
    );
  }

  const end = stdout.indexOf("\n");
  const directory = stdout.slice(0, end);
  const messages = stderr
    .split("\n")
    .map((line) =>
      line.replace(/^quadlet-generator\[\d+\]: (Warning: )?/, "").replaceAll(`${directory}/`, ""),
    )
    .filter((line) => line !== "" && !/^(Loading source|writing|Starting quadlet)/.test(line));

  if (exitCode === 0 && end > 0) {
    return { directory, output: withQuadletKeys(stdout.slice(end + 1), adapted), messages };
  }

  throw new FlotillaError(
    "quadlet-invalid",
    `Podman's Quadlet generator rejected the file: ${messages.join("; ") || `exit status ${exitCode}`}`,
    {
      at: connection.at,
      hint: `see podman-systemd.unit(5)${version ? ` of Podman ${version}, which this machine has` : ""}`,
    },
  );
}

/** Undefined if there is no generator, or it does not tell. */
async function readVersion(connection: Connection): Promise<string | undefined> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: script,
    args: ["version"],
    limitMs: LIMIT_MS,
  });

  return /^\d+\.\d+/.exec(stdout)?.[0];
}

/** Podman is asked, because a 32-bit system may have a 64-bit kernel. Undefined if it is missing or fails. */
async function readPlatform(connection: Connection): Promise<string | undefined> {
  const text = "podman version --format '{{.Client.OsArch}}'";
  const { stdout } = await runScript(connection, { shell: "sh", text, limitMs: LIMIT_MS });
  return /^linux\/\w+$/m.exec(stdout)?.[0];
}

/** Null if the machine lacks the volume, and undefined if Podman fails. An ordinary volume has an empty device. */
async function readVolumeDevice(connection: Connection, name: string): Promise<string | null | undefined> {
  const text = shellScript("features/containers/scripts/volume-device.sh");
  const { exitCode, stdout } = await runScript(connection, {
    shell: "sh",
    text,
    args: [name],
    limitMs: LIMIT_MS,
  });
  return exitCode === 0 ? (/^device=(.*)/m.exec(stdout)?.[1] ?? null) : undefined;
}

/** The units whose containers are paused. */
async function findPausedContainers(connection: Connection): Promise<string[]> {
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: shellScript("features/containers/scripts/paused.sh"),
    limitMs: LIMIT_MS,
    failure: { code: "container-unexamined" },
  });

  return stdout.match(/\S+/g) ?? [];
}

const operations = (bind: BindOperation) => ({
  examineContainer: bind(examineContainer, 1),
  findNamesakes: bind(findNamesakes, 1),
  findPausedContainers: bind(findPausedContainers, 1),
  readPlatform: bind(readPlatform, 1),
  readVolumeDevice: bind(readVolumeDevice, 1),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  bundleInstaller: imageInstaller,
  extendUnit: (view, stored, machine) => {
    const supplied = withSuppliedScript(stored, view.catalog.get(stored.name)?.flotilla.image);
    const steps = [
      staleNetworkRemoval,
      changedNetworkRemoval,
      bridgeAdmission,
      pruneRecovery,
      namesakeRescue,
      startingPortRefusal,
      endReport,
    ].map((of) => of(view, stored, machine));

    // A container could replace the log of a pinned file with a link, so the pins come first, and hide such files.
    const pinned = withPinnedMounts(view, withoutWaivedChecks(view, supplied));
    return { record: steps.reduce(withAddedSteps, withJobRecord(view, withDatabaseLogs(pinned))) };
  },
};
