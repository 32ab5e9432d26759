// Must come before the library, which checks for it when it is loaded.
import "./no-reflection.ts";
import { KeyObject, randomBytes } from "node:crypto";
import * as x509 from "@peculiar/x509";

/** A certificate and its private key, as PEM. */
export interface Issued {
  readonly cert: string;
  readonly key: string;
}

export const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
const dayMs = 86_400_000;
const authorityDays = 20 * 365;

x509.cryptoProvider.set(globalThis.crypto);

/** A root certificate that allows `pathLength` intermediate CAs below it. Without `knownKeys`, it has a new key. */
export async function createAuthority(
  name: string,
  pathLength: number,
  now: Date,
  knownKeys?: KeyPair,
): Promise<Issued> {
  const keys = knownKeys ?? (await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]));
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [name] }],
    serialNumber: serialNumber(),
    keys,
    signingAlgorithm: algorithm,
    ...validity(now, authorityDays),
    extensions: [
      new x509.BasicConstraintsExtension(true, pathLength, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });

  return { cert: certificate.toString("pem"), key: writeKey(keys.privateKey) };
}

export type KeyPair = Record<"publicKey" | "privateKey", CryptoKey>;

/** The validity begins a day ago, because a machine's clock may be behind ours. */
export const validity = (now: Date, days: number): { notBefore: Date; notAfter: Date } => ({
  notBefore: new Date(now.getTime() - dayMs),
  notAfter: new Date(now.getTime() + days * dayMs),
});

/** A positive number, as X.509 requires. */
export const serialNumber = (): string => `01${randomBytes(15).toString("hex")}`;

/** Writes a key in the same form in which an encrypted key is read back, because members restart when the text of their key changes. */
export const writeKey = (key: CryptoKey): string =>
  KeyObject.from(key).export({ type: "pkcs8", format: "pem" }).toString();
