import { createPrivateKey } from "node:crypto";
import { FlotillaError } from "./error.ts";

/** Whether a private key, as PEM, is encrypted with a passphrase. */
export const isSealed = (pem: string): boolean =>
  /^-----BEGIN ENCRYPTED PRIVATE KEY-----$|^Proc-Type: 4,ENCRYPTED/m.test(pem);

/** Encrypts a private key; OpenSSL reads it, too. */
export const sealKey = (pem: string, passphrase: string): string =>
  createPrivateKey(pem)
    .export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase })
    .toString();

/** Decrypts a private key that was read from the file `at`. Throws "passphrase-wrong". */
export function unsealKey(pem: string, passphrase: string, at: string): string {
  try {
    return createPrivateKey({ key: pem, passphrase }).export({ type: "pkcs8", format: "pem" }).toString();
  } catch (cause) {
    throw new FlotillaError("passphrase-wrong", "wrong passphrase for this key", { at, cause });
  }
}
