import type { MachineRecord } from "../../../core/cluster/state.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import {
  isQuadlet,
  parseGenerated,
  type QuadletFile,
  serviceOf,
  unitOfGenerated,
} from "../options/quadlet.ts";
import type { Generation } from "../scripts/quadlet.ts";
import type { QuadletAnswer } from "./contract.ts";

/**
 * Asks one machine after another, always in the same order, until one has podman's generator. Its answer is enough for all
 * machines, because the cluster stores the generated services.
 * @throws FlotillaError `quadlet-no-generator` with what each machine said, `quadlet-invalid`, `quadlet-relative`
 */
export async function generateOn(
  machines: readonly MachineRecord[],
  files: readonly QuadletFile[],
  generate: (machine: MachineRecord) => Promise<Generation | undefined>,
): Promise<QuadletAnswer> {
  const reasons: string[] = [];
  let isUnknown = false;
  for (const machine of [...machines].sort((a, b) => (a.id < b.id ? -1 : 1))) {
    const { id, address, status } = machine;
    if (status !== "up") {
      reasons.push(`${address}: the machine is ${status}`);
      isUnknown = true;
      continue;
    }
    try {
      const generation = await generate(machine);
      if (generation) return { machine: { id, address }, ...unitsOf(files, generation) };
      reasons.push(`${address}: podman is missing or older than 4.4`);
    } catch (error) {
      if (error instanceof FlotillaError && error.code.startsWith("quadlet-")) throw error;
      reasons.push(`${address}: ${describeError(error)}`);
      isUnknown ||= !(error instanceof FlotillaError && error.code === "podman-too-old");
    }
  }
  throw new FlotillaError(
    "quadlet-no-generator",
    `no machine can convert a Quadlet file to a service\n  ${reasons.join("\n  ") || "no machine is enrolled"}`,
    {
      hint: isUnknown
        ? "not every machine answered, so podman may be installed; check flotillactl cluster status, and try again"
        : "install podman 4.4 or newer (5.0 for drop-ins) on the machines that will run the unit, or submit a service file",
    },
  );
}

function unitsOf(files: readonly QuadletFile[], { directory, output, messages }: Generation) {
  const generated = new Map(parseGenerated(output).map((file) => [file.name, file]));
  const units = files
    .map(({ name }) => name)
    .filter(isQuadlet)
    .map((source) => {
      // Newer generators let ServiceName= choose another name.
      const made = generated.get(serviceOf(source));
      if (!made)
        throw new FlotillaError(
          "quadlet-invalid",
          `the generator did not produce ${serviceOf(source)} from this file`,
          {
            at: source,
            hint: [
              ...messages,
              ...(source.endsWith(".image") ? [".image files need podman 4.8 or newer"] : []),
              "ServiceName= is not supported: rename the file",
            ].join("; "),
          },
        );
      return { source, ...unitOfGenerated(source, made, directory) };
    });
  return { units, messages: [...messages] };
}
