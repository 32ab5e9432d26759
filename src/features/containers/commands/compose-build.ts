// A Compose service with `build` needs an image that no registry has. This file builds such images on this host, with
// Podman or Docker, for the processors of the machines that may run them. image.ts then pins and delivers them.

import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import type { Client } from "../../../api/client/client.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import { showProgress } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { FlotillaError } from "../../../util/error.ts";
import { readBytes, readSettings } from "../../../util/text-file.ts";
import { planBuilds } from "../decisions/compose/build-plan.ts";
import type { Conversion } from "../decisions/compose/convert.ts";
import type { Finding } from "../decisions/compose/findings.ts";
import { type Build, dockerfileNames } from "../decisions/compose/images.ts";
import {
  choosePlatform,
  constraintsIn,
  emulationWarning,
  type MachinePlatform,
} from "../decisions/compose/platform.ts";
import { filesBelow, ignorePattern } from "./secret-files.ts";

interface Engine {
  readonly program: string;
  readonly build: readonly string[];
  /** Prints the platform for which it builds by default, and fails if its daemon or virtual machine is stopped. */
  readonly probe: readonly string[];
}

const engines: readonly Engine[] = [
  // In Podman's own format, an image would lose its HEALTHCHECK and SHELL.
  {
    program: "podman",
    build: ["build", "--format=docker"],
    probe: ["info", "--format={{.Host.OS}}/{{.Host.Arch}}"],
  },
  { program: "docker", build: ["build"], probe: ["version", "--format={{.Server.Os}}/{{.Server.Arch}}"] },
];

interface Directories {
  /** That of the project. */
  readonly directory: string;
  readonly scratch: string;
  /** The files that no build may see. */
  readonly secretFiles: readonly string[];
}

/** The end of the output that an error shows, in characters. */
const OUTPUT_MAX = 4_000;

/** Builds a project's images for its machines, and returns warnings. @throws FlotillaError `compose-build` */
export async function buildImages(
  { client, signal }: Pick<Session, "client" | "signal">,
  conversion: Conversion,
  known: readonly UnitView[],
  directories: Directories,
): Promise<Finding[]> {
  const { name, builds } = conversion;
  const [first] = builds;
  if (!first) return [];

  const { engine, native } = await findEngine(first, signal);
  const open = builds.filter((build) => explicitPlatform(build) === undefined);
  const machines = await askPlatforms(client, conversion);
  const home = known.find((unit) => unit.name === `${name}.service`)?.machine?.id;
  const { platform, warning } = choosePlatform(machines, home);

  // A needless option could change the image's ID, and so restart an unchanged service. Without the label, Podman 4 would take
  // an image FROM scratch from its cache, whatever its platform.
  const added =
    platform === undefined || platform === native
      ? []
      : [`--label=flotilla.platform=${platform}`, `--platform=${platform}`];

  for (const { build, tags } of planBuilds(builds, (one) => readDockerfile(one, directories))) {
    const options = [
      ...[...tags].map((tag) => `--tag=${tag}`),
      ...build.options,
      ...(open.includes(build) ? added : []),
    ];

    await buildImage(engine, { ...build, options }, directories, signal);
  }

  return builds.flatMap((build): Finding[] => {
    const message = build === open[0] ? warning : emulationWarning(machines, explicitPlatform(build) ?? "");
    return message ? [{ kind: "warning", at: build.at, message }] : [];
  });
}

const DOCKERFILE_BYTES_MAX = 16 * 2 ** 20;

function findDockerfile({ dockerfile, context }: Build, directory: string): string | undefined {
  const paths = dockerfile ? [dockerfile] : dockerfileNames.map((name) => join(context, name));
  return paths
    .map((path) => resolve(directory, path))
    .find((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
}

/** Empty if there is none, which the engine reports. */
function readDockerfile(build: Build, { directory }: Directories): string {
  const found = findDockerfile(build, directory);
  return build.inline ?? (found ? new TextDecoder().decode(readBytes(found, DOCKERFILE_BYTES_MAX)) : "");
}

/** No ignore file is relied on for an additional context. */
export const findSecretsInOtherContexts = (
  directory: string,
  { at, otherContexts }: Build,
  secretFiles: readonly string[],
): Finding[] =>
  [...otherContexts].flatMap(([name, path]) =>
    filesBelow(resolve(directory, path), secretFiles).map((file) => ({
      kind: "error" as const,
      at,
      message: `the additional context ${name} contains the secret file ${file}; name a subdirectory`,
    })),
  );

/** The text of the ignore file that the engine would read. */
function readIgnoreFile({ program }: Engine, build: Build, directory: string): string {
  const suffixes = program === "podman" ? [".containerignore", ".dockerignore"] : [".dockerignore"];
  const dockerfile = build.inline === undefined ? findDockerfile(build, directory) : undefined;

  // Podman prefers .dockerignore beside the Dockerfile, but .containerignore in the context.
  const found = [
    ...(dockerfile ? suffixes.toReversed().map((suffix) => dockerfile + suffix) : []),
    ...suffixes.map((suffix) => resolve(directory, build.context, suffix)),
  ].find((path) => existsSync(path));

  // With --ignorefile, Podman 4 matches nothing to a pattern that begins with a slash.
  return found ? readSettings(found).replace(/^[ \t]*(!?)\/+(?=\S)/gm, "$1") : "";
}

/**
 * The options that name the Dockerfile, and that keep `hidden` out of the context. The user's files stay as they are. Docker
 * has no option for an ignore file, but reads the one beside the Dockerfile, so that is copied.
 */
function fileOptions(
  engine: Engine,
  build: Build,
  hidden: readonly string[],
  directories: Directories,
): string[] {
  const { directory, scratch } = directories;
  const copy = join(scratch, "Dockerfile");
  const ignoreFile = `${copy}.dockerignore`;
  const isPodman = engine.program === "podman";

  if (hidden.length > 0) {
    const lines = [readIgnoreFile(engine, build, directory), ...hidden.map(ignorePattern), ""];
    writeFileSync(ignoreFile, lines.join("\n"));
  }

  const ignoring = hidden.length > 0 && isPodman ? [`--ignorefile=${ignoreFile}`] : [];
  if (build.inline === undefined && (hidden.length === 0 || isPodman)) {
    return [...(build.dockerfile ? [`--file=${resolve(directory, build.dockerfile)}`] : []), ...ignoring];
  }

  writeFileSync(copy, readDockerfile(build, directories));
  return [`--file=${copy}`, ...ignoring];
}

const explicitPlatform = ({ options }: Build): string | undefined =>
  options.find((option) => option.startsWith("--platform="))?.split("=")[1];

/** The machines that may run the project. */
async function askPlatforms(
  client: Client,
  { name, files }: Conversion,
): Promise<readonly MachinePlatform[]> {
  const group = files.find((file) => file.name === `${name}.service`)?.text ?? "";
  return (await client.call("POST /v1/platforms", { body: constraintsIn(group), serverWaitMs: 60_000 }))
    .machines;
}

async function findEngine(
  { image, at }: Build,
  signal: AbortSignal,
): Promise<{ readonly engine: Engine; readonly native: string | undefined }> {
  const reasons: string[] = [];
  for (const engine of engines) {
    const result = await run(engine.program, engine.probe, signal);
    const configured = engine.program === "docker" && process.env["DOCKER_DEFAULT_PLATFORM"];
    if (result?.isGood) return { engine, native: configured || /^\w+\/\w+$/m.exec(result.output)?.[0] };

    const lines = result?.output.split("\n").filter((line) => /\w/.test(line));
    if (lines) reasons.push(`${engine.program} does not answer: ${lines.at(-1) ?? "it failed"}`);
  }

  throw new FlotillaError(
    "compose-build",
    `cannot build ${image}: ${reasons.join("; ") || "this host has neither Podman nor Docker"}`,
    {
      at,
      hint:
        reasons.length > 0
          ? "nothing was changed; start Docker, or run podman machine start"
          : "install one of them, or replace build with an image from a registry",
    },
  );
}

async function buildImage(
  engine: Engine,
  build: Build,
  directories: Directories,
  signal: AbortSignal,
): Promise<void> {
  const { program } = engine;
  const { image, at, context, otherContexts, secrets, options } = build;
  const { directory, secretFiles } = directories;
  const hidden = filesBelow(resolve(directory, context), secretFiles);
  const scratch = mkdtempSync(join(directories.scratch, ".build-"));

  const words = [
    ...fileOptions(engine, build, hidden, { ...directories, scratch }),
    ...options,
    ...[...otherContexts].map(([name, path]) => `--build-context=${name}=${resolve(directory, path)}`),
    ...[...secrets].map(([id, path]) => `--secret=id=${id},src=${resolve(directory, path)}`),
    resolve(directory, context),
  ];

  showProgress(`building ${image}`);

  // Docker's legacy builder would not read the ignore file.
  const variables = hidden.length > 0 ? { DOCKER_BUILDKIT: "1" } : {};
  const result = await run(program, [...engine.build, ...words], signal, variables).finally(() => {
    showProgress(undefined);
    rmSync(scratch, { recursive: true });
  });
  if (result?.isGood) return;

  const output = result?.output.trimEnd() ?? "";
  const remedy = /exec format error/i.test(output)
    ? "; a build for another processor needs emulation, such as the package qemu-user-static"
    : hidden.length > 0
      ? `; the context lacks the secret files ${hidden.join(", ")}, which a build can get through build.secrets`
      : "";

  throw new FlotillaError("compose-build", `${program} cannot build ${image}:\n${output}`, {
    at,
    hint: `nothing was changed${remedy}`,
  });
}

/** Undefined: the program is not installed. */
function run(
  program: string,
  words: readonly string[],
  signal: AbortSignal,
  variables: NodeJS.ProcessEnv = {},
): Promise<{ readonly isGood: boolean; readonly output: string } | undefined> {
  // An attestation has a timestamp, which would make every build a new release.
  const env = { ...process.env, ...variables, BUILDX_NO_DEFAULT_ATTESTATIONS: "1" };
  return new Promise((done, reject) => {
    const child = spawn(program, words, { env, signal, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding("utf8").on("data", (text: string) => {
        output = (output + text).slice(-OUTPUT_MAX);
      });
    }

    child.on("error", (error: NodeJS.ErrnoException) =>
      error.code === "ENOENT"
        ? done(undefined)
        : reject(signal.aborted ? new FlotillaError("interrupted", "interrupted") : error),
    );

    child.on("close", (status) => done({ isGood: status === 0, output }));
  });
}
