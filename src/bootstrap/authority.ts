// Members and operators identify each other by certificates of the cluster's own CA, whose key is in the operator's
// state directory. This file creates and renews the CA and those certificates, and replaces the CA without an outage.
// Start at `ensureCredentials`.

// Must come before the library, which checks for it when it is loaded.
import "../util/no-reflection.ts";
import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import * as x509 from "@peculiar/x509";
import { type Client, createClient } from "../api/client/client.ts";
import type { Endpoint } from "../api/client/endpoint.ts";
import type { ClientOptions } from "../api/client/sender.ts";
import type { Credentials } from "../core/raft/connection.ts";
import {
  algorithm,
  createAuthority,
  type Issued,
  type KeyPair,
  serialNumber,
  validity,
  writeKey,
} from "../util/certificates.ts";
import { FlotillaError } from "../util/error.ts";
import { type ClusterFile, type ListedMachine, operatorAddress } from "./cluster-file.ts";
import type { Rotation, Run } from "./run.ts";
import type { StateDirectory } from "./state-dir.ts";

export type { Issued };

/** The holder of a certificate. */
export interface Subject {
  /** The common name. For a member, the name by which the other members know it. */
  readonly name: string;
  /** The address of a server; undefined for a client. */
  readonly address: string | undefined;
  /** A second address or host name of a server. */
  readonly publicAddress?: string | undefined;
}

const certificateDays = 10 * 365;

/** A certificate is renewed once less than a third of its life is left. */
const renewedBelow = 1 / 3;

/** The cluster's CA: `old` while it is valid for long enough, then a new certificate for the same key; without `old`, a new CA. */
export async function ensureAuthority(cluster: string, old: Issued | undefined, now: Date): Promise<Issued> {
  if (old && !isNearExpiry(new x509.X509Certificate(old.cert), now)) return old;

  // Certificates that it signed stay valid, because the key is the same. So the members can get the new one in turn.
  return createAuthority(`Flotilla ${cluster}`, 0, now, old && (await readKeys(old)));
}

/** A certificate signed by `authority`: `old` if it still matches and valid for long enough, else a new one. */
export async function ensureCertificate(
  authority: Issued,
  subject: Subject,
  old: Issued | undefined,
  now: Date,
): Promise<Issued> {
  if (old && (await isUsable(old.cert, authority, subject, now))) return old;

  const issuer = new x509.X509Certificate(authority.cert);
  const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const { privateKey: signingKey } = await readKeys(authority);
  const usages = [x509.ExtendedKeyUsage.clientAuth];

  if (subject.address !== undefined) usages.push(x509.ExtendedKeyUsage.serverAuth);

  const certificate = await x509.X509CertificateGenerator.create({
    subject: [{ CN: [subject.name] }],
    issuer: issuer.subjectName,
    serialNumber: serialNumber(),
    publicKey: keys.publicKey,
    signingKey,
    signingAlgorithm: algorithm,
    ...validity(now, certificateDays),
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(usages),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      ...(subject.address === undefined
        ? []
        : [new x509.SubjectAlternativeNameExtension(addressesOf(subject).map(alternativeName))]),
    ],
  });

  return { cert: certificate.toString("pem"), key: writeKey(keys.privateKey) };
}

const addressesOf = ({ address, publicAddress }: Subject): string[] =>
  [address, publicAddress].filter((each) => each !== undefined);

const alternativeName = (address: string) =>
  ({ type: isIP(address) ? "ip" : "dns", value: address }) as const;

async function isUsable(cert: string, authority: Issued, subject: Subject, now: Date): Promise<boolean> {
  const certificate = new x509.X509Certificate(cert);
  const names = certificate.getExtension(x509.SubjectAlternativeNameExtension)?.names.items ?? [];
  const publicKey = await new x509.X509Certificate(authority.cert).publicKey.export();

  return (
    !isNearExpiry(certificate, now) &&
    certificate.subjectName.getField("CN")[0] === subject.name &&
    names.map(({ value }) => value).join() === addressesOf(subject).join() &&
    (await certificate.verify({ publicKey, signatureOnly: true }))
  );
}

function isNearExpiry({ notBefore, notAfter }: { notBefore: Date; notAfter: Date }, now: Date): boolean {
  return notAfter.getTime() - now.getTime() < (notAfter.getTime() - notBefore.getTime()) * renewedBelow;
}

async function readKeys({ cert, key }: Issued): Promise<KeyPair> {
  const [der] = x509.PemConverter.decode(key);
  const privateKey = await crypto.subtle.importKey("pkcs8", der ?? new ArrayBuffer(0), algorithm, true, [
    "sign",
  ]);
  return { privateKey, publicKey: await new x509.X509Certificate(cert).publicKey.export() };
}

/*
 * A new CA replaces the old one in three passes over the members. First all members trust both CAs. Then each member gets a
 * certificate of the new CA. Last, no member trusts the old CA any more. A pass ends when every member has its new files. Until the
 * last pass, `ca.crt` holds both CAs, so that clients can always reach every member.
 */
const stageFile = "succession";
const next = "ca-next";

/** The CAs that the members trust, and the one that signs new certificates. */
export interface Trust {
  /** Undefined in the first pass of a recovery: the old key is lost, and nobody trusts the new one yet. */
  readonly issuing: Issued | undefined;
  readonly trusted: string;
}

/** Creates the next CA, unless a rotation has already begun. */
async function beginCaRotation(state: StateDirectory, cluster: string, now: Date): Promise<void> {
  if (state.read(stageFile) !== undefined) return;
  writeIssued(state, next, await ensureAuthority(cluster, undefined, now));
  state.write(stageFile, "trust");
}

/** Begins a rotation away from CAs whose keys are lost. `trusted` has the contents of each member's ca.crt. */
export async function beginCaReplacement(
  state: StateDirectory,
  cluster: string,
  trusted: readonly string[],
  now: Date,
): Promise<void> {
  for (const file of [stageFile, "ca.key"]) state.remove(file);

  // The members differ if the directory was lost during a rotation.
  state.write("ca.crt", [...new Set(trusted.flatMap(certificatesIn))].join("\n"));
  await beginCaRotation(state, cluster, now);
}

/** The CAs for the present pass. Creates a CA if there is none, and renews it when it is near expiry. */
async function ensureTrust(state: StateDirectory, cluster: string, now: Date): Promise<Trust> {
  const old = readIssued(state, "ca");
  const known = state.read("ca.crt");
  const nextCa = readIssued(state, next);
  const stage = state.read(stageFile);

  if (stage === undefined || known === undefined || !nextCa) {
    const authority = await ensureAuthority(cluster, old, now);
    if (authority !== old) writeIssued(state, "ca", authority);
    return { issuing: authority, trusted: authority.cert };
  }

  const outgoing = certificatesIn(known).filter((cert) => cert !== nextCa.cert.trim());
  const trusted = [...outgoing, nextCa.cert].join("\n");
  if (trusted !== known) state.write("ca.crt", trusted);
  return { issuing: stage === "trust" ? old && { ...old, cert: outgoing[0] ?? old.cert } : nextCa, trusted };
}

export const isCaRotating = (state: StateDirectory): boolean => state.read(stageFile) !== undefined;

/** Begins the next pass. Every member must have the files of the present one. */
export function advanceCaRotation(state: StateDirectory): void {
  if (state.read(stageFile) === "trust") {
    state.write(stageFile, "issue");
  } else {
    const nextCa = readIssued(state, next);
    if (nextCa) writeIssued(state, "ca", nextCa);
    for (const file of [stageFile, `${next}.crt`, `${next}.key`]) state.remove(file);
  }
}

export function readIssued(state: StateDirectory, name: string): Issued | undefined {
  const [cert, key] = [state.read(`${name}.crt`), state.read(`${name}.key`)];
  return cert === undefined || key === undefined ? undefined : { cert, key };
}

export function writeIssued(state: StateDirectory, name: string, { cert, key }: Issued): void {
  state.write(`${name}.key`, key);
  state.write(`${name}.crt`, cert);
}

export const certificatesIn = (pem: string): string[] =>
  pem.match(/-----BEGIN[\s\S]*?-----END CERTIFICATE-----/g) ?? [];

/** The cluster's certificates, as the state directory keeps them. */
export interface ClusterCredentials {
  readonly operator: Credentials;
  readonly members: ReadonlyMap<string, Credentials>;
}

/** No member can have this name, because it contains a space. So members never take the operator for a member. */
const operatorName = "the operator";

/**
 * Creates certificates that are missing, near expiry, or to be rotated. All keys are kept in the state directory, because the
 * CA's key is there anyway. `blank` members get new ones, because the keys of an earlier machine with the same name may be stolen.
 */
export async function ensureCredentials(
  state: StateDirectory,
  file: ClusterFile,
  { rotated, blank }: { readonly rotated: ReadonlySet<Rotation>; readonly blank: ReadonlySet<string> },
  now: Date,
): Promise<ClusterCredentials> {
  if (rotated.has("ca")) await beginCaRotation(state, file.name, now);
  const { issuing, trusted } = await ensureTrust(state, file.name, now);

  const issue = async (as: string, subject: Subject): Promise<Credentials> => {
    const known = rotated.has("certificates") || blank.has(subject.name) ? undefined : readIssued(state, as);
    const issued = issuing ? await ensureCertificate(issuing, subject, known, now) : readIssued(state, as);
    if (!issued) {
      throw new FlotillaError(
        "recovery-incomplete",
        `cannot issue a certificate for ${subject.name} until the recovery is complete`,
        {
          hint: "run bootstrap without that member first",
        },
      );
    }

    if (issuing && issued !== known) writeIssued(state, as, issued);
    return { ca: trusted, ...issued };
  };

  const operator = await issue("operator", { name: operatorName, address: undefined });
  const members = new Map<string, Credentials>();
  for (const machine of file.machines) {
    if (machine.isMember) members.set(machine.name, await issue(`member-${machine.name}`, machine));
  }

  return { operator, members };
}

/** A client of a member's API, with the operator's certificate. If that member fails later, the client uses `others`. */
export function clientOf(
  { file, clock, signal, jump }: Run,
  { operator: tls }: Pick<ClusterCredentials, "operator">,
  member: ListedMachine,
  others: readonly ListedMachine[] = [],
  more: Pick<ClientOptions, "retryForMs"> = {},
): Client {
  const port = file.memberPort + 1;

  // A member that has moved gets a certificate for its new address only at a restart, which needs its API. Its name never changes.
  const endpointAt = (host: string, { name }: ListedMachine): Endpoint => ({
    kind: "https",
    host,
    port,
    tls: {
      ...tls,
      checkServerIdentity: (at, certificate) =>
        certificate.subject.CN === name ? undefined : checkServerIdentity(at, certificate),
    },
  });

  // A member listens on a public address only after the restart with which it gets that address.
  const inner = [member, ...others]
    .filter(({ publicAddress }) => publicAddress && file.mesh === undefined)
    .map((one) => endpointAt(one.address, one));

  return createClient({
    endpoint: endpointAt(operatorAddress(member), member),
    others: [...others.map((one) => endpointAt(operatorAddress(one), one)), ...inner],
    dial: jump?.dial,
    clock,
    signal,
    ...more,
  });
}
