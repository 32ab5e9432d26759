// Only Podman's own generator knows how to turn a Quadlet file into a service, and the client may not have Podman. The
// endpoint here runs the generator on one of the machines. The feature's other endpoints are in routes/.

import { z } from "zod";
import { machineRef, type Of } from "../../api/contract/common.ts";
import type { RouteHooks } from "../../api/hooks.ts";
import type { ConnectOptionsOf } from "../../api/routes/machine-requests.ts";
import { route } from "../../api/server/route.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { overSsh } from "../../core/machine/ssh/ssh.ts";
import { attachmentBytesMax, attachmentsMax } from "../../core/unit/attachment.ts";
import { describeError, FlotillaError, hasCode } from "../../util/error.ts";
import { equivalentText, inKnownOrder } from "./decisions/order.ts";
import { isQuadlet, parseGenerated, type QuadletFile, serviceOf, unitOfGenerated } from "./options.ts";
import { imageRoute, pullPolicyRoutes } from "./routes/image.ts";
import { platformsRoute } from "./routes/platforms.ts";
import { defaultStorageRoutes, storageRoute } from "./routes/storage.ts";
import { type InspectedPath, inspectPaths } from "./scripts/inspect-paths.ts";
import { type Generation, generateQuadlets } from "./scripts.ts";

/** A plain file name, or a drop-in with its folder: `web.container.d/10-x.conf`. */
const fileName = z
  .string()
  .max(255)
  .regex(/^[A-Za-z0-9_@][A-Za-z0-9_.@-]*(\.d\/[A-Za-z0-9_@+-][A-Za-z0-9_.@+-]*\.conf)?$/);

const quadletRequest = z.strictObject({
  files: z
    .array(z.strictObject({ name: fileName, text: z.string().max(attachmentBytesMax) }))
    .min(1)
    .max(attachmentsMax)
    .describe("Quadlet files that belong together, and their drop-ins"),
});

const quadletAnswer = z.strictObject({
  machine: machineRef.describe("the machine on which podman generated the units"),
  units: z.array(
    z.strictObject({
      name: z.string(),
      source: z.string(),
      text: z.string().describe("the unit file, ready to be submitted"),
    }),
  ),
  messages: z.array(z.string()).describe("messages from the generator"),
});

type QuadletAnswer = Of<typeof quadletAnswer>;

const routes = [
  route("POST /v1/quadlet", "operate", {
    summary: "Generate services from Quadlet files with podman on a machine, without changing anything",
    body: quadletRequest,
    answer: quadletAnswer,
    handle: ({ leading, body }) => leading.machineRequests.quadlet(leading.leader, body.files),
  }),
  imageRoute,
  ...pullPolicyRoutes,
  ...defaultStorageRoutes,
  storageRoute,
  platformsRoute,
];

const machineRequests = (to: ConnectOptionsOf) => ({
  inspectPaths: (machine: MachineRecord, paths: readonly string[]): Promise<InspectedPath[]> =>
    overSsh(to(machine), (connection) => inspectPaths(connection, paths)),
  /** Has podman on a machine generate services from Quadlet files. */
  quadlet: async ({ view }: Leader, files: readonly QuadletFile[]): Promise<QuadletAnswer> => {
    const answer = await generateOn([...view.state.machines.values()], files, (machine) =>
      overSsh(to(machine), (connection) => generateQuadlets(connection, files)),
    );

    const units = answer.units.map((unit) => ({
      ...unit,
      text:
        equivalentText(unit, files, view.catalog.get(unit.name)) ??
        inKnownOrder(unit, view.catalog.get(unit.name)),
    }));

    return { ...answer, units };
  },
});

/**
 * Asks one machine after another, always in the same order, until one has podman's generator. Its answer is enough for all
 * machines, because the cluster stores the generated services.
 * @throws FlotillaError `quadlet-no-generator` with each machine's reason, `quadlet-invalid`, `quadlet-relative`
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
      isUnknown ||= !hasCode(error, "podman-too-old");
    }
  }

  throw new FlotillaError(
    "quadlet-no-generator",
    `no machine can convert a Quadlet file to a service\n  ${reasons.join("\n  ") || "no machine is enrolled"}`,
    {
      hint: isUnknown
        ? "not every machine answered, so podman may be installed; check flotillactl cluster status, and try again"
        : "install podman 4.4 or newer (4.9 for Compose, 5.0 for drop-ins) on the machines that will run the unit, or submit a service file",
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
      if (!made) {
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
      }

      return { source, ...unitOfGenerated(source, made, directory) };
    });

  return { units, messages: [...messages] };
}

export const hooks: RouteHooks = { routes, machineRequests };

declare module "../../api/hooks.ts" {
  interface RouteLists {
    readonly containers: typeof routes;
  }
}

declare module "../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}
