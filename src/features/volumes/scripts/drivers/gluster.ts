import { shellScript } from "../../../../util/shell-script.ts";

/**
 * A replicated volume of GlusterFS. Nothing is attached, and any of its servers can report on the copies. The bricks that
 * have an entry list it for healing; the brick that lacks it lists it only if it was being written there. A brick of this
 * machine also records in its extended attributes which bricks it blames.
 */
export const glusterDriver = shellScript("features/volumes/scripts/drivers/gluster.sh");
