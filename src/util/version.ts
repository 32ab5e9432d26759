declare const FLOTILLA_VERSION: string | undefined;

/** This program's version, which the build defines in the bundle. */
export const version: string = typeof FLOTILLA_VERSION === "string" ? FLOTILLA_VERSION : "0.0.0-source";
