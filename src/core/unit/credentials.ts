import { listOf, type ParseContext, warn } from "./parse-context.ts";

/** systemd shows the text and the variables of a unit to every user. */
export function warnOfUrlPasswords(ctx: ParseContext): void {
  const artifact = listOf(ctx, "X-Flotilla", "Artifact").at(-1);
  if (artifact && /^https?:\/\/[^\s/]*@/.test(artifact.value)) {
    const remedy = "download the file first, and give its path";
    warn(ctx, artifact.line, `every user of the machine can read the credentials in Artifact=: ${remedy}`);
  }
  const assignments = [...listOf(ctx, "X-Flotilla", "DataBackup"), ...listOf(ctx, "Service", "Environment")];
  for (const { key, value, line } of assignments) {
    if (!/(^DataBackup|\bRESTIC_REPOSITORY)=\S*:\/\/[^\s/:]*:[^\s/]*@/.test(`${key}=${value}`)) continue;
    const remedy = `set RESTIC_REPOSITORY in the secret file${key === "DataBackup" ? ", and DataBackup=yes" : " instead"}`;
    warn(ctx, line, `every user of the machine can read the repository's password in ${key}=: ${remedy}`);
  }
}
