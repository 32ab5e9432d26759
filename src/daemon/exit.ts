import { isFormatUnknown } from "../core/format.ts";
import { FlotillaError } from "../util/error.ts";

/** EX_CONFIG of sysexits.h. flotillad.service does not restart after it, because that would not help. */
const FOR_GOOD = 78;

const isRemoved = (error: unknown): boolean =>
  error instanceof FlotillaError && error.code === "member-removed";

/** How the process ends after an error. */
export const exitStatusOf = (error: unknown): number =>
  isFormatUnknown(error) || isRemoved(error) ? FOR_GOOD : 1;
