import { shellScript } from "../../../util/shell-script.ts";

/**
 * For scripts that call a driver. It sets $program (a path, or empty) and $interpreter, and exports what a driver gets in
 * its environment. It needs $driver, $mount, and $shipped: the path of a driver that comes with Flotilla.
 */
export const findDriver = shellScript("features/volumes/scripts/find-driver.sh").trimEnd();
