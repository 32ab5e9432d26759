import { z } from "zod";

/** `[webhook]`, which bootstrap copies from cluster.toml to each member's flotillad.toml. */
export const webhookSettings = z.strictObject({
  url: z
    .url({ protocol: /^https?$/, error: "must be an http:// or https:// URL" })
    .describe("Receives a POST request with JSON."),
  headers: z
    .record(z.string().regex(/^[A-Za-z0-9_-]+$/), z.string().regex(/^[ -~]*$/, "must be one line of ASCII"))
    .optional()
    .describe("Additional HTTP headers, such as Authorization."),
});
