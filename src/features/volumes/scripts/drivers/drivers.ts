import { drbdDriver } from "./drbd.ts";
import { ebsDriver } from "./ebs.ts";
import { glusterDriver } from "./gluster.ts";
import { loopDriver } from "./loop.ts";

/**
 * The drivers that come with Flotilla. Machines may have others, which find-driver.ts looks for. docs/reference/drivers.md says
 * what a driver is asked and what its exit statuses mean.
 */
export const drivers: Readonly<Record<string, string>> = {
  loop: loopDriver,
  ebs: ebsDriver,
  gluster: glusterDriver,
  drbd: drbdDriver,
};
