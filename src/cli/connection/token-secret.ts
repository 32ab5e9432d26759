/** A new secret, and what the cluster gets of it: so requests and logs never contain the secret. */
export async function createSecret(): Promise<{ readonly secret: string; readonly sha256: string }> {
  const { createHash, randomBytes } = await import("node:crypto");
  const secret = `flotilla_${randomBytes(32).toString("base64url")}`;
  return { secret, sha256: createHash("sha256").update(secret).digest("hex") };
}
