// The schemas in which the API shows a proxy and the faults of its sites.

import { z } from "zod";
import { instant, machineRef } from "../../../api/contract/common.ts";

export const siteFaults = z
  .array(
    z.strictObject({
      origin: z.string().describe("the scheme, host and port of the site"),
      state: z.enum(["failing", "expiring", "pending"]).describe("`pending`: not known to work yet"),
      reason: z.string(),
    }),
  )
  .describe("the unit's routed names that lack a proxy, or a valid certificate on one of the proxies");

export type SiteFault = z.infer<typeof siteFaults>[number];

export const proxyView = z
  .strictObject({
    outdatedOn: z
      .array(machineRef)
      .describe("the machines on which the proxy fails to load its current routes and upstreams"),
    certificate: z
      .strictObject({ file: z.string(), validFrom: instant, validTo: instant })
      .optional()
      .describe("the certificate in ProxyCertificate="),
  })
  .describe("present if the unit has Proxy= or Upstream=");
