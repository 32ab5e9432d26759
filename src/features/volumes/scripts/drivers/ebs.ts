import { shellScript } from "../../../../util/shell-script.ts";

/**
 * Amazon's block storage, through its command line. Its API refuses a second attachment. A tag maps an instance to its
 * machine id, so that `owner` can name the machine. It counts only while the volume is attached to that instance.
 */
export const ebsDriver = shellScript("features/volumes/scripts/drivers/ebs.sh");
