import { shellScript } from "../../../util/shell-script.ts";
import { volumeDirectory } from "../options/volume.ts";
import { findDriver } from "./find-driver.ts";

/** Exit statuses of the script itself. Those of a driver are lower. */
export const driverMissing = 121;
export const stillRunning = 122;
export const tooLate = 120;
export const stillMounted = 123;
/** The status of timeout(1) after it has killed the driver's process group. */
export const tookTooLong = 137;

/**
 * Asks a driver something over SSH: `VERB DRIVER VOLUME MOUNT SECONDS TEXT [OWNER BOOT UNTIL STALE]`. TEXT is the driver
 * if it comes with Flotilla, else empty. UNTIL is the time limit on the machine's clock, in centiseconds. A second question
 * of one kind is refused while the first still runs, even if nothing can kill that. A volume that is mounted on this machine
 * is not detached from it.
 */
export const askScript = shellScript("features/volumes/scripts/ask.sh", {
  VOLUME_DIRECTORY: volumeDirectory,
  FIND_DRIVER: findDriver,
  TIME_LIMIT: shellScript("core/machine/time-limit.sh"),
  DRIVER_MISSING: driverMissing,
  STILL_RUNNING: stillRunning,
  TOO_LATE: tooLate,
  STILL_MOUNTED: stillMounted,
});
