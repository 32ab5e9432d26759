import { listOf, type ParseContext, warn } from "./parse-context.ts";

/** Removes `user:password@` from URLs. In an HTTP URL the user name alone may be a token. */
export const withoutUrlCredentials = (text: string): string =>
  text.replace(/(?<=https?:\/\/)[^\s/]*@|(?<=:\/\/)[^\s/:]*:[^\s/]*@/gi, "");

/** systemd shows the text and the variables of a unit to every user. */
export function warnOfRepositoryPassword(ctx: ParseContext): void {
  const assignments = [...listOf(ctx, "X-Flotilla", "DataBackup"), ...listOf(ctx, "Service", "Environment")];
  for (const { key, value, line } of assignments) {
    if (!/(^DataBackup|\bRESTIC_REPOSITORY)=\S*:\/\/[^\s/:]*:[^\s/]*@/.test(`${key}=${value}`)) continue;
    const remedy = `set RESTIC_REPOSITORY in the secret file${key === "DataBackup" ? ", and DataBackup=yes" : " instead"}`;
    warn(ctx, line, `every user of the machine can read the repository's password in ${key}=: ${remedy}`);
  }
}
