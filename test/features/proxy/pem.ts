import "../../../src/util/no-reflection.ts";
import { KeyObject, webcrypto } from "node:crypto";
import { isIP } from "node:net";
import * as x509 from "@peculiar/x509";

export const DAY_MS = 86_400_000;
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };

/** A private key, followed by its self-signed certificate for these hosts. */
export async function pemFor(hosts: string[], fromMs = Date.now() - DAY_MS, days = 90): Promise<string> {
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const names = hosts.map((value) => ({ type: isIP(value) ? ("ip" as const) : ("dns" as const), value }));
  const certificate = await x509.X509CertificateGenerator.createSelfSigned(
    {
      name: "CN=test",
      keys,
      signingAlgorithm: algorithm,
      notBefore: new Date(fromMs),
      notAfter: new Date(fromMs + days * DAY_MS),
      extensions: [new x509.SubjectAlternativeNameExtension(names)],
    },
    webcrypto as Crypto,
  );

  const key = KeyObject.from(keys.privateKey).export({ type: "pkcs8", format: "pem" });
  return `${key}${certificate.toString("pem")}\n`;
}
