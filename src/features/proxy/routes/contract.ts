import { z } from "zod";
import { instant, machineRef } from "../../../api/contract/common.ts";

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
