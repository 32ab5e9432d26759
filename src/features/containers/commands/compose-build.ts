import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { showProgress } from "../../../cli/output/terminal.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { Build } from "../decisions/compose/images.ts";

/** In Podman's own format, an image would lose its HEALTHCHECK and SHELL. */
const engines = { podman: ["build", "--format=docker"], docker: ["build"] };

/** The end of the output that an error shows, in characters. */
const OUTPUT_MAX = 4_000;

/** Builds an image with Podman, or else with Docker. `scratch` is a temporary directory. @throws FlotillaError `compose-build` */
export async function buildImage(
  { image, at, context, otherContexts, secrets, dockerfile, inline, options }: Build,
  directory: string,
  scratch: string,
  signal: AbortSignal,
): Promise<void> {
  const file =
    inline === undefined ? dockerfile && resolve(directory, dockerfile) : join(scratch, ".Dockerfile");
  if (file && inline !== undefined) writeFileSync(file, inline);
  const words = [
    `--tag=${image}`,
    ...(file ? [`--file=${file}`] : []),
    ...options,
    ...[...otherContexts].map(([name, path]) => `--build-context=${name}=${resolve(directory, path)}`),
    ...[...secrets].map(([id, path]) => `--secret=id=${id},src=${resolve(directory, path)}`),
    resolve(directory, context),
  ];
  try {
    for (const [engine, command] of Object.entries(engines)) {
      showProgress(`building ${image}`);
      const result = await run(engine, [...command, ...words], signal);
      if (result?.isGood) return;
      if (result)
        throw new FlotillaError(
          "compose-build",
          `${engine} cannot build ${image}:\n${result.output.trimEnd()}`,
          {
            at,
            hint: "nothing was changed",
          },
        );
    }
  } finally {
    showProgress(undefined);
  }
  throw new FlotillaError("compose-build", `cannot build ${image}: this host has neither Podman nor Docker`, {
    at,
    hint: "install one of them, or replace build with an image from a registry",
  });
}

/** Undefined: the program is not installed. */
function run(
  program: string,
  words: readonly string[],
  signal: AbortSignal,
): Promise<{ readonly isGood: boolean; readonly output: string } | undefined> {
  // An attestation has a timestamp, which would make every build a new release.
  const env = { ...process.env, BUILDX_NO_DEFAULT_ATTESTATIONS: "1" };
  return new Promise((done, reject) => {
    const child = spawn(program, words, { env, signal, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        output = (output + text).slice(-OUTPUT_MAX);
      });
    child.on("error", (error: NodeJS.ErrnoException) =>
      error.code === "ENOENT"
        ? done(undefined)
        : reject(signal.aborted ? new FlotillaError("interrupted", "interrupted") : error),
    );
    child.on("close", (status) => done({ isGood: status === 0, output }));
  });
}
