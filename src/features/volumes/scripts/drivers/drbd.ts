import { shellScript } from "../../../../util/shell-script.ts";

/**
 * A DRBD resource: its primary has the volume. DRBD never makes two machines primary that see each other. While they do
 * not, only a proof counts, and what this machine knows about itself. The driver never forces anything.
 *
 * No write is lost: a machine writes alone only after the cluster has agreed that the peer's copy is old, and the peer then
 * does not get the volume. A primary that loses its peer waits for that agreement (`fence-peer` of
 * templates/drbd.service.njk), and so does `attach` while there is no peer.
 */
export const drbdDriver = shellScript("features/volumes/scripts/drivers/drbd.sh");
