import { z } from "zod";
import { route } from "../../../api/server/route.ts";
import { givenName } from "../../../core/cluster/machine-names.ts";
import { untilObserved } from "../../../core/leader/first-observation.ts";
import { admits } from "../../../core/schedule/fleet-rules.ts";

export const platformsRoute = route("POST /v1/platforms", "operate", {
  summary:
    "Ask Podman for its platform on the machines that meet these constraints, without changing anything",
  isKeyless: true,
  body: z.strictObject({
    machineId: z.string().optional(),
    metadata: z.array(z.strictObject({ key: z.string(), value: z.string() })).max(1000),
  }),
  answer: z.strictObject({
    machines: z.array(
      z.strictObject({
        id: z.string(),
        name: z.string(),
        platform: z
          .string()
          .nullable()
          .describe("such as `linux/arm64`; null if the machine does not answer, or has no Podman"),
      }),
    ),
  }),
  handle: async ({ leading: { leader }, body }) => {
    await untilObserved(leader);

    const answers = [...leader.view.state.machines.values()]
      .filter((machine) => admits(machine, { machineId: body.machineId, metadata: body.metadata }))
      .map(async (machine) => {
        const asked = leader.controllers.get(machine.id)?.link?.readPlatform();
        const platform = (await asked?.catch(() => null)) ?? null;
        return { id: machine.id, name: givenName(machine) ?? machine.address, platform };
      });

    return { machines: await Promise.all(answers) };
  },
});
