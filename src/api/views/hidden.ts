import { type Entry, parseUnitFile } from "../../core/unit/file.ts";
import { withoutUrlCredentials } from "../../util/url-credentials.ts";

/** Settings whose values are often secrets. HIDDEN is shown instead of them. */
const SECRETIVE = /^(Environment|SetCredential|SetCredentialEncrypted)$/i;
const HIDDEN = "(hidden: requires a token)";

/** The value of an option, for callers that may not see secrets. */
export const hideValue = (key: string, value: string): string =>
  SECRETIVE.test(key) ? HIDDEN : withoutUrlCredentials(value);

/** A unit file, for callers that may not see secrets. */
export const hideValues = (text: string): string =>
  parseUnitFile(text, "unit file").entries.map(hideEntry).join("");

function hideEntry(entry: Entry): string {
  // A setting that is commented out, or precedes the first section, still holds its secret.
  const key = entry.kind === "assignment" ? entry.key : /^[\s#;]*(\w+)\s*=/.exec(entry.text)?.[1];
  if (!SECRETIVE.test(key ?? "")) return withoutUrlCredentials(entry.text);
  return `${entry.kind === "comment" ? "#" : ""}${key}=${HIDDEN}\n`;
}
