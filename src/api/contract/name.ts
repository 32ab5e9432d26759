import { z } from "zod";

// The part of the contract about DNS names, which members ask each other for.

const port = z.strictObject({ name: z.string(), protocol: z.enum(["tcp", "udp"]), port: z.int() });

export const nameAnswer = z
  .discriminatedUnion("kind", [
    z.strictObject({ kind: z.literal("none") }),
    z.strictObject({ kind: z.literal("unknown") }),
    z.strictObject({
      kind: z.literal("found"),
      places: z
        .array(
          z.strictObject({
            address: z.string(),
            machine: z.string().describe("the machine's DNS name, relative to the zone"),
            ports: z.array(port),
          }),
        )
        .describe("the addresses at which the unit is running and healthy"),
      ports: z.array(port).describe("the unit's ports, whether or not it is running"),
    }),
  ])
  .describe(
    "`none`: the name does not exist; `unknown`: a machine that may run the unit has not been reached yet; `found`: the name exists, with its addresses if there are any",
  );
