declare const FLOTILLA_VERSION: string | undefined;

/** This program's version, which the build defines in the bundle. */
export const version: string = typeof FLOTILLA_VERSION === "string" ? FLOTILLA_VERSION : "0.0.0-source";

/** Compares versions such as 4.9.3 and 4.10, number by number. */
export const isOlder = (version: string, than: string): boolean =>
  version.localeCompare(than, "en", { numeric: true }) < 0;
