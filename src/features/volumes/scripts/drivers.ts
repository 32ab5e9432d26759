import { shellScript } from "../../../util/shell-script.ts";

/**
 * An image file in a directory that all machines share, and where flock works across them. A file beside it records its
 * owner: machine, boot and device. A loop device of an earlier boot is never used again, because its cache is old.
 */
export const loopDriver = shellScript("features/volumes/scripts/drivers/loop.sh");

/**
 * Amazon's block storage, through its command line. Its API refuses a second attachment. A tag maps an instance to its
 * machine id, so that `owner` can name the machine. It counts only while the volume is attached to that instance.
 */
export const ebsDriver = shellScript("features/volumes/scripts/drivers/ebs.sh");

/**
 * A replicated volume of GlusterFS. Nothing is attached, and any of its servers can report on the copies. The bricks that
 * have an entry list it for healing; the brick that lacks it lists it only if it was being written there. A brick of this
 * machine also records in its extended attributes which bricks it blames.
 */
export const glusterDriver = shellScript("features/volumes/scripts/drivers/gluster.sh");

/**
 * A DRBD resource: its primary has the volume. DRBD never makes two machines primary that see each other. While they do
 * not, only a proof counts, and what this machine knows about itself. The driver never forces anything.
 *
 * No write is lost: a machine writes alone only after the cluster has agreed that the peer's copy is old, and the peer then
 * does not get the volume. A primary that loses its peer waits for that agreement (`fence-peer` of
 * templates/drbd.service.njk), and so does `attach` while there is no peer.
 */
export const drbdDriver = shellScript("features/volumes/scripts/drivers/drbd.sh");

/**
 * The drivers that come with Flotilla. Machines may have others, which `findDriver` looks for. docs/reference/drivers.md says
 * what a driver is asked and what its exit statuses mean.
 */
export const drivers: Readonly<Record<string, string>> = {
  loop: loopDriver,
  ebs: ebsDriver,
  gluster: glusterDriver,
  drbd: drbdDriver,
};

/**
 * For scripts that call a driver. It sets $program (a path, or empty) and $interpreter, and exports what a driver gets in
 * its environment. It needs $driver, $mount, and $shipped: the path of a driver that comes with Flotilla.
 */
export const findDriver = shellScript("features/volumes/scripts/find-driver.sh").trimEnd();
