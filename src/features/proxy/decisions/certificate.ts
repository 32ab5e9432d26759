// A proxy can serve a certificate that the user supplies with ProxyCertificate=. This file reads it, so that a missing
// or mismatched key is refused at submission and not by Caddy on the machine.

import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";

/** The first certificate in a proxy's ProxyCertificate=. */
export interface Certificate {
  readonly file: string;
  readonly pem: string;
  readonly validFromMs: number;
  readonly validToMs: number;
  covers(host: string): boolean;
}

const IPV4 = /^(?:(?:25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)(?:\.(?!$)|$)){4}$/;

export const invalidCertificate = (unit: string, file: string, fault: string, hint: string): FlotillaError =>
  new FlotillaError("certificate-invalid", `the certificate in ${file} ${fault}`, { at: unit, hint });

/** @throws FlotillaError `certificate-invalid`, unless the file has a certificate and its key */
export function certificateOf({ name, flotilla, attachments }: Unit): Certificate | undefined {
  const file = flotilla.proxy?.certificate;
  if (file === undefined) return undefined;

  const pem = attachments.find((one) => one.kind === "file" && one.name === file)?.text ?? "";
  const hint =
    "the file must contain the server's certificate, then its chain, and its unencrypted key, in PEM format";

  const read = <T>(parse: () => T, fault: string): T => {
    try {
      return parse();
    } catch {
      // The messages of OpenSSL name its own routines, and not what the file lacks.
      throw invalidCertificate(name, file, fault, hint);
    }
  };

  const certificate = read(() => new X509Certificate(pem), "is missing or unreadable");
  if (!certificate.checkPrivateKey(read(() => createPrivateKey(pem), "has no readable key"))) {
    throw invalidCertificate(name, file, "does not match the key", hint);
  }

  return {
    file,
    pem,
    validFromMs: Date.parse(certificate.validFrom),
    validToMs: Date.parse(certificate.validTo),
    covers: (host) =>
      (IPV4.test(host)
        ? certificate.checkIP(host)
        : certificate.checkHost(host, { partialWildcards: false })) !== undefined,
  };
}
