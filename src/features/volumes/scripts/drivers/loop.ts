import { shellScript } from "../../../../util/shell-script.ts";

/**
 * An image file in a directory that all machines share, and where flock works across them. A file beside it records its
 * owner: machine, boot and device. A loop device of an earlier boot is never used again, because its cache is old.
 */
export const loopDriver = shellScript("features/volumes/scripts/drivers/loop.sh");
